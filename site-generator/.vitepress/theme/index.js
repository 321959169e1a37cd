import './style.css';

// The default theme with system fonts, which keeps the package small.
export { default } from 'vitepress/theme-without-fonts';
