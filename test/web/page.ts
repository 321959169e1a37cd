import { JSDOM, VirtualConsole } from 'jsdom';
import { pageShell } from '../../scripts/page.mjs';
import type { PageData } from '../../src/page/data.ts';
import { pageHtml } from '../../src/page/html.ts';

const shell = await pageShell();
/** How long to wait for the first render. */
const SHOWS_MS = 10_000;

/** A report page loaded in jsdom. */
export interface JsdomPage {
  readonly window: JSDOM['window'];
  readonly document: Document;
  /** Navigates to a URL fragment and waits for the page to update. */
  readonly go: (fragment: string) => Promise<void>;
  /** Waits until pending changes are rendered. */
  readonly settled: () => Promise<void>;
  /** Errors raised by the page's script. */
  readonly errors: readonly string[];
  readonly html: string;
}

/** Loads the built report page and runs its script. */
export async function open(data: PageData, fragment = ''): Promise<JsdomPage> {
  const html = pageHtml(data, shell);
  const virtualConsole = new VirtualConsole();
  const errors: string[] = [];
  virtualConsole.on('jsdomError', ({ message }) => errors.push(message));
  const { window } = new JSDOM(html, {
    virtualConsole,
    url: `file:///report.html${fragment}`,
    runScripts: 'dangerously',
    pretendToBeVisual: true,
    // Browser APIs that jsdom is missing.
    beforeParse: (w) => {
      Object.assign(w, { DecompressionStream, Response, Blob, Uint8Array });
      w.scrollTo = () => undefined;
      w.Element.prototype.scrollIntoView = () => undefined;
    },
  });
  const { document } = window;
  // Changes are rendered on the next animation frame.
  const frame = () => new Promise<void>((done) => window.requestAnimationFrame(() => done()));
  const settled = async () => {
    await frame();
    await frame();
  };
  for (const began = Date.now(); document.querySelector('main') === null; await frame())
    if (Date.now() - began > SHOWS_MS) throw new Error(`the page did not render: ${errors.join('; ') || 'no error'}`);
  return {
    window,
    document,
    html,
    errors,
    settled,
    go: async (to) => {
      const changed = new Promise((done) => window.addEventListener('hashchange', done, { once: true }));
      if (window.location.hash === to) return;
      window.location.hash = to;
      await changed;
      await settled();
    },
  };
}
