import { JSDOM, VirtualConsole } from 'jsdom';
import { buildReportTemplate } from '../../scripts/page.mjs';
import type { PageData } from '../../src/report/page/data.ts';
import { renderPageHtml } from '../../src/report/page/write.ts';

const htmlTemplate = await buildReportTemplate();
/** How long to wait for the first render. */
const RENDER_TIMEOUT_MS = 10_000;

/** A report page loaded in jsdom. */
export interface JsdomPage {
  readonly window: JSDOM['window'];
  readonly document: Document;
  /** Navigates to a URL fragment and waits for the page to update. */
  readonly navigate: (fragment: string) => Promise<void>;
  /** Waits until pending changes are rendered. */
  readonly waitForRender: () => Promise<void>;
  /** Errors raised by the page's script. */
  readonly errors: readonly string[];
  readonly html: string;
}

/** Loads the built report page and runs its script. */
export async function open(data: PageData, fragment = ''): Promise<JsdomPage> {
  const html = renderPageHtml(data, htmlTemplate);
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
      w['ResizeObserver'] = class {
        observe = () => undefined;
        disconnect = () => undefined;
      };
      w.scrollTo = () => undefined;
      w.Element.prototype.scrollIntoView = () => undefined;
    },
  });
  const { document } = window;
  // Changes are rendered on the next animation frame.
  const nextFrame = () => new Promise<void>((done) => window.requestAnimationFrame(() => done()));
  const waitForRender = async () => {
    await nextFrame();
    await nextFrame();
  };
  for (const startedAtMs = Date.now(); document.querySelector('main') === null; await nextFrame())
    if (Date.now() - startedAtMs > RENDER_TIMEOUT_MS)
      throw new Error(`the page did not render: ${errors.join('; ') || 'no error'}`);
  return {
    window,
    document,
    html,
    errors,
    waitForRender,
    navigate: async (hash) => {
      const changed = new Promise((done) => window.addEventListener('hashchange', done, { once: true }));
      if (window.location.hash === hash) return;
      window.location.hash = hash;
      await changed;
      await waitForRender();
    },
  };
}
