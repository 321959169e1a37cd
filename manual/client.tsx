// Client-side script of the manual: search and interactive topology diagrams.
import MiniSearch from 'minisearch';
import { hydrate } from 'preact';
import type { Diagram } from '../src/report/page/data.ts';
import { Topology } from '../web/components/Topology.tsx';
import { SEARCH_OPTIONS, type SearchDocument } from './search-index.ts';

declare global {
  interface Window {
    /** The search index as JSON, set by index.js. */
    readonly manual?: string;
  }
}

const MAX_SEARCH_RESULTS = 12;

for (const container of document.querySelectorAll<HTMLElement>('.drawing')) {
  const diagram = JSON.parse(container.dataset['picture'] ?? '') as Diagram;
  const initialPath = diagram.paths.length > 0 ? 0 : undefined;
  hydrate(<Topology diagram={diagram} name={container.dataset['name'] ?? ''} initialPath={initialPath} />, container);
}

const input = document.querySelector<HTMLInputElement>('input[type=search]');
const list = document.querySelector<HTMLElement>('.found');
let index: MiniSearch<SearchDocument> | undefined;

function search(): void {
  if (!input || !list) return;
  index ??= MiniSearch.loadJSON<SearchDocument>(window.manual ?? '{}', SEARCH_OPTIONS);
  const results = input.value.trim() === '' ? [] : index.search(input.value).slice(0, MAX_SEARCH_RESULTS);
  list.replaceChildren(
    ...results.map(({ id, title, part }) => {
      const item = document.createElement('li');
      const link = document.createElement('a');
      const sectionLabel = document.createElement('small');
      link.href = `${id}.html`;
      link.textContent = title;
      sectionLabel.textContent = part;
      link.append(' ', sectionLabel);
      item.append(link);
      return item;
    }),
  );
}

input?.addEventListener('input', search);
input?.form?.addEventListener('submit', (event) => {
  event.preventDefault();
  list?.querySelector('a')?.click();
});
