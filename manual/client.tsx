// Client-side script of the manual: search and interactive topology diagrams.
import MiniSearch from 'minisearch';
import { hydrate } from 'preact';
import type { Diagram } from '../src/page/data.ts';
import { Topology } from '../web/components/Topology.tsx';
import { SEARCHED, type SearchDocument } from './searched.ts';

declare global {
  interface Window {
    /** The search index as JSON, set by index.js. */
    readonly manual?: string;
  }
}

const MOST_FOUND = 12;

for (const drawing of document.querySelectorAll<HTMLElement>('.drawing')) {
  const picture = JSON.parse(drawing.dataset['picture'] ?? '') as Diagram;
  const chosen = picture.ways.length > 0 ? 0 : undefined;
  hydrate(<Topology picture={picture} name={drawing.dataset['name'] ?? ''} chosen={chosen} />, drawing);
}

const input = document.querySelector<HTMLInputElement>('input[type=search]');
const list = document.querySelector<HTMLElement>('.found');
let index: MiniSearch<SearchDocument> | undefined;

function search(): void {
  if (!input || !list) return;
  index ??= MiniSearch.loadJSON<SearchDocument>(window.manual ?? '{}', SEARCHED);
  const found = input.value.trim() === '' ? [] : index.search(input.value).slice(0, MOST_FOUND);
  list.replaceChildren(
    ...found.map(({ id, title, part }) => {
      const [item, link, about] = [
        document.createElement('li'),
        document.createElement('a'),
        document.createElement('small'),
      ];
      link.href = `${id}.html`;
      link.textContent = title;
      about.textContent = part;
      link.append(' ', about);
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
