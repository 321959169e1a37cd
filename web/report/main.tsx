import { render } from 'preact';
import { ReportApp } from './App.tsx';
import { decodePageData } from './load.ts';

const root = document.getElementById('app');
const packed = document.getElementById('data')?.textContent ?? '';
decodePageData(packed).then(
  (data) => {
    if (root) render(<ReportApp data={data} />, root);
  },
  (error: unknown) => {
    if (root) root.textContent = `This browser cannot read the report: ${error}`;
  },
);
