/** Tests the report page in jsdom: content, escaping and accessibility. */
import axe from 'axe-core';
import { afterEach, describe, expect, it } from 'vitest';
import { escapeUnprintable, mapStrings } from '../../src/core/text/escape.ts';
import type { PageData } from '../../src/report/page/data.ts';
import { buildPageData } from '../../src/report/page/write.ts';
import { type JsdomPage, open as opened } from './page.ts';

const data = buildPageData('test/report', '2026-11-30T12:00:00.000Z', { maxFileBytes: 64 * 1024, maxSamples: 80_000 });
const singleLabData: PageData = { ...data, labs: data.labs.filter((l) => l.name === 'fnat-keepalived') };

const getTexts = (page: JsdomPage, selector: string) =>
  [...page.document.querySelectorAll(selector)].map((e) => e.textContent.replace(/\s+/g, ' ').trim());

const pages: JsdomPage[] = [];
afterEach(() => expect(pages.splice(0).flatMap((page) => page.errors)).toEqual([]));

/** Opens a page and checks it for script errors after the test. */
async function open(...args: Parameters<typeof opened>): Promise<JsdomPage> {
  const page = await opened(...args);
  pages.push(page);
  return page;
}

/** Expands the steps, and then the checks that they render. */
async function expandAll({ document, waitForRender }: JsdomPage): Promise<void> {
  for (const selector of ['.step', 'details']) {
    for (const details of document.querySelectorAll<HTMLDetailsElement>(selector)) details.open = true;
    await waitForRender();
  }
  expect(document.querySelectorAll('.step > .checks')).toHaveLength(document.querySelectorAll('.step').length);
}

it('shows the files in the Source tab, and marks the lines that differ', async () => {
  const differences = [{ node: 'lb2', file: 'a.cfg', line: 3, text: 'is missing on lb1' }];
  const sources = { files: [{ path: 'a.cfg', lines: ['<b>', 'two', 'three', 'four'] }], differences };
  const page = await open({ ...data, labs: singleLabData.labs.map((lab) => ({ ...lab, sources })) });
  await page.waitForRender();
  page.document.querySelector<HTMLElement>('[role=tab]:last-child')?.click();
  await page.waitForRender();
  expect(getTexts(page, '.source-code')).toEqual(['<b>', 'two', 'three', 'four']);
  expect(getTexts(page, '.source-differs td')).toEqual(['three', '≠ is missing on lb1']);
});

describe('multi-lab report', () => {
  it('starts with the verdict, the counts and the reasons for failures', async () => {
    const page = await open(data);
    expect(getTexts(page, 'h1')).toEqual(['Failed']);
    expect(getTexts(page, '.tile-failed')).toEqual(['failed4']);
    expect(getTexts(page, '.problem')[1]).toMatch(
      /dr-one-arm › Real servers reply directly to the client \(web\)192\.168\.100\.254 to .*; expected: real servers reply from 192\.168\.100\.254 directly/,
    );
    expect(getTexts(page, '.environment')[0]).toContain('Load balancerskernel LVS (3 nodes)');
    expect(getTexts(page, '.labs tbody th a')).toEqual(['failed: dr-one-arm', 'passed: fnat-keepalived']);
    expect(getTexts(page, '.dot-row')[0]).toContain('fnat-keepalived: rs1 closes its port');
  });

  it('opens with the linked check expanded', async () => {
    const page = await open(data, '#fnat-keepalived/1/fnat.source%3Aweb');
    const row = page.document.querySelector('.current');
    expect(row?.querySelector('details')?.open).toBe(true);
    expect(row?.textContent).toContain('real servers see connections to 192.168.100.254');
    expect(page.document.activeElement?.closest('li')?.id).toBe('fnat-keepalived/1/fnat.source%3Aweb');
    expect(page.document.title).toBe('fnat-keepalived – lvslab');
  });

  it('resolves every internal link', async () => {
    const page = await open(data);
    const hrefs = new Set([...page.document.querySelectorAll('a')].map((a) => a.getAttribute('href') ?? ''));
    for (const href of hrefs) {
      if (!href.startsWith('#') || href === '#/') continue;
      await page.navigate(href);
      const [lab, step] = href.slice(1).split('/');
      expect(page.document.querySelector('#lab-name')?.textContent).toContain(lab);
      if (step !== undefined) expect(page.document.getElementById(href.slice(1))).not.toBeNull();
    }
  });

  it('shows the packets of a check and marks the offending ones', async () => {
    const page = await open(data, '#dr-one-arm');
    expect(getTexts(page, '.frames caption')).toContain('16 of the frames used as evidence, 11 unexpected');
    expect(new Set(getTexts(page, '.frames tr.unexpected td:first-child'))).toEqual(new Set(['unexpected']));
  });

  it('links to search results from all labs', async () => {
    const page = await open(data);
    const input = page.document.querySelector('input') as HTMLInputElement;
    input.value = 'failover.garp GRATUITOUS';
    input.dispatchEvent(new page.window.Event('input', { bubbles: true }));
    await page.waitForRender();
    expect(getTexts(page, '#hits')).toEqual(['1 check found']);
    const link = page.document.querySelector('.problem a');
    expect(link?.getAttribute('href')).toBe('#fnat-keepalived/3/failover.garp%3AVI_1');
    expect(getTexts(page, '.sidebar li')).toEqual(['passed: fnat-keepalived']);
  });

  it('falls back to the overview for an unknown link', async () => {
    const page = await open(data, '#no-such-lab/%E0%A4%A/x');
    expect(getTexts(page, 'h1')).toHaveLength(1);
  });
});

describe('single-lab report', () => {
  it('shows the diagram, annotated timeline, steps and files on one page', async () => {
    const page = await open(singleLabData);
    expect(getTexts(page, 'h1')).toEqual(['Passed']);
    expect(getTexts(page, '.box-name')).toEqual(['client', 'lb1', 'lb2', 'rs1', 'rs2']);
    expect(getTexts(page, '.timeline .outage-label').at(-1)).toMatch(/^\d\.\d\d s of 3\.69 s$/);
    expect(getTexts(page, '.event title').slice(2)).toEqual(['lb1 loses power', 'lb1 is restarted']);
    expect(getTexts(page, '.dot-row .lane-name').slice(2)).toEqual(['lb1 loses power', 'lb1 is restarted']);
    const links = [...page.document.querySelectorAll('.files a')].map((a) => a.getAttribute('href'));
    expect(links).toContain('./fnat-keepalived/lan.pcap.gz');
  });

  it('opens with the table, whose rows lead to their steps and packets', async () => {
    const page = await open(singleLabData);
    expect(getTexts(page, '.tile')).toEqual([]);
    expect(getTexts(page, '.result tbody th')).toEqual([
      'passed: 192.168.100.254:80 (web) emulated Full-NAT to rs1 and rs2',
      'passed: rs1 closes its port',
      'passed: lb1 loses power',
    ]);
    expect(getTexts(page, '.result tbody tr:last-child td').slice(-2)).toEqual([
      expect.stringMatching(/^all, for \d\.\d s$/),
      'all break',
    ]);
    page.document.querySelectorAll<HTMLElement>('.result a')[2]?.click();
    await page.waitForRender();
    expect(getTexts(page, '.step[aria-current] .step-title')).toEqual(['lb1 loses power']);
    expect(getTexts(page, '[role=tab][aria-selected=true]')).toEqual(['Packets']);
  });

  it('folds the passed rows of 200 services, and keeps the one that has failed', async () => {
    const rows = Array.from({ length: 200 }, (_, i) => {
      const outcome = i === 150 ? 'failed' : 'passed';
      return { kind: 'service', outcome, title: `port ${i}`, findings: [], stepIndexes: [0] } as const;
    });
    const table = { rows, notes: [], messages: [] };
    const page = await open({ ...data, labs: singleLabData.labs.map((lab) => ({ ...lab, table })) });
    expect(getTexts(page, '.result tbody th').slice(4)).toEqual(['passed: port 4', 'failed: port 150']);
    expect(getTexts(page, '.result button')).toEqual(['Show 194 more rows, all passed']);
    page.document.querySelector<HTMLElement>('.result button')?.click();
    await page.waitForRender();
    expect(getTexts(page, '.result tbody th')).toHaveLength(200);
  });

  it('folds the packet paths of many services', async () => {
    const labs = singleLabData.labs.map(({ diagram, ...lab }) => {
      const paths = Array.from({ length: 200 }, () => diagram?.paths ?? []).flat();
      return { ...lab, ...(diagram && { diagram: { ...diagram, paths } }) };
    });
    const page = await open({ ...data, labs });
    expect(getTexts(page, '.topology > button')).toEqual(['Show 194 more paths']);
    page.document.querySelector<HTMLElement>('.topology > button')?.click();
    await page.waitForRender();
    expect(getTexts(page, '.paths li')).toHaveLength(200);
  });

  it('shows the address of a stand-in, and the name that commands need', async () => {
    const labs = singleLabData.labs.map(({ diagram, ...lab }) => {
      const boxes = diagram?.boxes.map((box) => (box.name === 'rs2' ? { ...box, label: '10.0.0.22' } : box)) ?? [];
      return { ...lab, ...(diagram && { diagram: { ...diagram, boxes } }) };
    });
    const page = await open({ ...data, labs });
    expect(getTexts(page, '.box-name').at(-1)).toBe('10.0.0.22');
    expect(getTexts(page, '.box-kind').at(-1)).toBe('stand-in rs2');
  });

  it('opens failed steps and closes passed ones', async () => {
    const listOpen = async (fragment: string) =>
      [...(await open(data, fragment)).document.querySelectorAll<HTMLDetailsElement>('.step')].map((step) => step.open);
    expect(await listOpen('#dr-one-arm')).toEqual([true]);
    expect(await listOpen('#fnat-keepalived')).toEqual([false, false, false]);
    expect(await listOpen('#fnat-keepalived/2')).toEqual([false, true, false]);
  });

  it('labels a diagnosis as confirmed or observed, unless its cause is unknown', async () => {
    const diagnosis = { cause: 'route', nodes: [], summary: 'summary', evidence: [], fix: 'fix' };
    const diagnoses = [
      { ...diagnosis, confirmation: '20 of 20 succeed' },
      diagnosis,
      { ...diagnosis, cause: 'unknown' },
    ];
    const page = await open({ ...singleLabData, labs: singleLabData.labs.map((lab) => ({ ...lab, diagnoses })) });
    expect(getTexts(page, '.diagnosis-label')).toEqual(['Confirmed: 20 of 20 succeed', 'Observed', '']);
  });

  it('shows the packet path while its button is focused or pressed', async () => {
    const page = await open(singleLabData);
    const button = page.document.querySelector('.paths button') as HTMLButtonElement;
    const pathCount = () => page.document.querySelectorAll('.path').length;
    page.document.querySelector<HTMLElement>('[role=tab]')?.click();
    await page.waitForRender();
    page.document.querySelectorAll<HTMLElement>('.moment-list button')[2]?.click();
    await page.waitForRender();
    expect(pathCount()).toBe(2); // the selected lost request
    button.focus();
    await page.waitForRender();
    expect(pathCount()).toBe(6);
    button.blur();
    await page.waitForRender();
    expect(pathCount()).toBe(2);
    button.click();
    await page.waitForRender();
    expect([pathCount(), button.getAttribute('aria-pressed')]).toEqual([6, 'true']);
  });

  it('filters by verdict and matches all search terms', async () => {
    const page = await open(singleLabData);
    const input = page.document.querySelector('input') as HTMLInputElement;
    input.value = 'FNAT.LIP 192.168.100.200';
    input.dispatchEvent(new page.window.Event('input', { bubbles: true }));
    await page.waitForRender();
    expect(getTexts(page, '.check-id')).toEqual(['fnat.lip']);
    expect(getTexts(page, '.check-summary')).toEqual(['Each LIP resolves to its own director']);
    expect(getTexts(page, '.step-count')).toEqual(['1 of 31 checks']);
    const failed = [...page.document.querySelectorAll<HTMLButtonElement>('.chip')].find((b) =>
      b.textContent.includes('failed'),
    );
    expect(failed?.disabled).toBe(true);
  });
});

describe('hostile text', () => {
  const HOSTILE = '</script></style><img src=x onerror=alert(1)><svg onload=alert(2)>"\'`&lt;\u202e\u2028';
  /** Fixed values that the page branches on. */
  const UNION_TAGS = new Set(['passed', 'failed', 'inconclusive', 'skipped', 'fault', 'heal', 'master', 'weight']);
  const hostileData = mapStrings(data, (text) => (UNION_TAGS.has(text) ? text : `${text}${HOSTILE}`));

  it('is rendered as plain text in every field', async () => {
    const page = await open(mapStrings(hostileData, escapeUnprintable));
    const initialCount = page.document.querySelectorAll('script, style').length;
    expect(page.html).not.toContain('onerror');
    const fragments = ['#/', ...hostileData.labs.map((lab) => `#${encodeURIComponent(escapeUnprintable(lab.name))}`)];
    for (const fragment of fragments) {
      await page.navigate(fragment);
      await expandAll(page);
      for (const tab of page.document.querySelectorAll<HTMLElement>('[role=tab]')) {
        tab.click();
        await page.waitForRender();
        expect(page.document.querySelectorAll('img')).toHaveLength(0);
      }
      expect(page.document.body.textContent).toContain('<img src=x onerror=alert(1)>');
      expect(page.document.querySelectorAll('img, iframe, object, embed, form, base, link')).toHaveLength(0);
      expect(page.document.querySelectorAll('script, style')).toHaveLength(initialCount);
      for (const element of page.document.querySelectorAll('*'))
        for (const { name, value } of element.attributes) {
          expect(name).not.toMatch(/^on|^srcdoc$/);
          if (name === 'style') expect(value).toMatch(/^flex-grow: \d+;$/);
          if (name === 'href') expect(value).toMatch(/^([#.]|data:text\/plain;charset=utf-8,)/);
        }
      expect(page.document.body.textContent).not.toContain('\u202e');
    }
    // The single-lab view renders the remaining fields.
    const [lab] = hostileData.labs;
    if (!lab) throw new Error('no lab');
    const single = await open({ ...hostileData, labs: [lab] });
    await expandAll(single);
    expect(single.document.querySelectorAll('img')).toHaveLength(0);
  });

  it("cannot execute, because the CSP allows only the page's script and style by hash", async () => {
    const { document } = await open(data);
    const policy = document.querySelector('meta[http-equiv="Content-Security-Policy"]')?.getAttribute('content');
    expect(policy).toMatch(
      /^default-src 'none'; script-src 'sha256-[\w+/]+='; style-src 'sha256-[\w+/]+='; base-uri 'none'; form-action 'none'$/,
    );
    expect(document.querySelectorAll('[src]')).toHaveLength(0);
  });
});

it('the test harness detects page errors', async () => {
  const page = await opened(data);
  page.window.setTimeout(() => {
    throw new Error('of the page');
  });
  await page.waitForRender();
  page.window.alert('not there');
  expect(page.errors).toEqual([
    expect.stringContaining('of the page'),
    expect.stringMatching(/^Not implemented: .*alert/),
  ]);
});

describe('axe', () => {
  const rules = { 'color-contrast': { enabled: false } }; // jsdom has no layout
  const violations = async (page: JsdomPage) => {
    await expandAll(page);
    page.window.eval(axe.source);
    const pageAxe = (page.window as unknown as { axe: typeof axe }).axe;
    const { violations: found } = await pageAxe.run(page.document as never, { rules, resultTypes: ['violations'] });
    return found.map((v) => [v.id, v.nodes.map((n) => n.html.slice(0, 200))]);
  };

  it('finds only the deliberately injected violations in a single-lab report', async () => {
    const page = await open(singleLabData);
    page.document.querySelector('main')?.insertAdjacentHTML('beforeend', '<img src="x"><h2></h2><input>');
    expect(await violations(page)).toEqual([
      ['empty-heading', ['<h2></h2>']],
      ['image-alt', ['<img src="x">']],
      ['label', ['<input>']],
    ]);
  });
  it('finds no violations in the overview', async () => expect(await violations(await open(data))).toEqual([]));
  it.each(data.labs.map((l) => l.name))('finds no violations in %s with everything expanded', async (name) =>
    expect(await violations(await open(data, `#${name}`))).toEqual([]),
  );
});
