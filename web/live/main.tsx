import { options, render } from 'preact';
import { LiveApp } from './App.tsx';

// Render at most once per frame, and not at all while the tab is hidden.
options.debounceRendering = requestAnimationFrame;
const root = document.getElementById('app');
if (root) render(<LiveApp />, root);
