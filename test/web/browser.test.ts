/**
 * Tests the pages in a real browser: layout, Content Security Policy, no network requests, and accessibility including
 * contrast.
 */
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import axe from 'axe-core';
import { type Browser, chromium, type Locator } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { buildLivePage, buildReportTemplate } from '../../scripts/page.mjs';
import type { PageMessage } from '../../src/app/live/messages.ts';
import { listAllFaults } from '../../src/cluster/faults/enumerate.ts';
import { requireDefined } from '../../src/core/model/lookup.ts';
import type { LabPage } from '../../src/report/page/data.ts';
import { buildDiagram } from '../../src/report/page/diagram.ts';
import { buildPageData, renderPageHtml } from '../../src/report/page/write.ts';
import { fnatLab } from '../support/lab-fixtures.ts';
import { writeRecordedReport } from './recorded-report.ts';

const BROWSER_NAMES = ['chromium', 'chromium-browser', 'google-chrome'];
const candidatePaths = (process.env['PATH'] ?? '')
  .split(delimiter)
  .flatMap((folder) => BROWSER_NAMES.map((name) => join(folder, name)));
const browserPath = candidatePaths.find((file) => existsSync(file));

describe.skipIf(browserPath === undefined)(`in a browser (needs ${BROWSER_NAMES.join(' or ')} on the path)`, () => {
  const folder = mkdtempSync(join(tmpdir(), 'lvslab-browser-'));
  const file = join(folder, 'report.html');
  let browser: Browser;

  beforeAll(async () => {
    const data = buildPageData('test/report', '2026-11-30T12:00:00.000Z', {
      maxFileBytes: 64 * 1024,
      maxSamples: 80_000,
    });
    writeFileSync(file, renderPageHtml(data, await buildReportTemplate()));
    const args = process.getuid?.() === 0 ? ['--no-sandbox'] : []; // Chromium has no sandbox for root
    browser = await chromium.launch({ ...(browserPath ? { executablePath: browserPath } : {}), args });
  });
  afterAll(async () => {
    await browser?.close();
    rmSync(folder, { recursive: true });
  });

  /** Opens the page and records its console messages, errors and requests. */
  async function open(fragment: string, colorScheme: 'light' | 'dark' = 'light', width = 1300, path = file) {
    const context = await browser.newContext({ colorScheme, viewport: { width, height: 900 } });
    const page = await context.newPage();
    const events: string[] = [];
    page.on('console', (message) => events.push(message.text()));
    page.on('pageerror', (error) => events.push(error.message));
    page.on('request', (request) => events.push(request.url()));
    await page.goto(`${pathToFileURL(path)}${fragment}`);
    await page.waitForSelector('main');
    return { page, events, close: () => context.close() };
  }

  it('opens from a file without network requests or console errors', async () => {
    const { page, events, close } = await open('#fnat-keepalived');
    await page.hover('.paths button');
    expect(await page.locator('.path').count()).toBe(6);
    expect(events.filter((line) => !line.startsWith('file:'))).toEqual([]);
    await close();
  });

  it('zooms to a dragged period, and follows a clicked lost request', async () => {
    const { page, events, close } = await open('#fnat-keepalived');
    const getBox = async (selector: string) =>
      requireDefined((await page.locator(selector).last().boundingBox()) ?? undefined, selector);
    const before = await getBox('.bar-outage');
    await page.mouse.move(before.x - 20, before.y);
    await page.mouse.down();
    await page.mouse.move(before.x + before.width + 20, before.y);
    await page.mouse.up();
    await page.getByLabel('Start of the visible period').waitFor();
    const outage = await getBox('.bar-outage');
    expect(outage.width).toBeGreaterThan(4 * before.width);

    await page.mouse.click(outage.x + outage.width / 2, (await getBox('.probe path.lost')).y + 10);
    await page.getByText('The request got no further than lb1.', { exact: true }).waitFor();
    expect(await page.locator('.hops li').allTextContents()).toEqual([
      expect.stringMatching(/^client → lb1 on lan: .*SYN/),
    ]);
    expect(await page.locator('.path-request').count()).toBe(1);
    expect(await page.locator('.topology svg').getAttribute('aria-label')).toContain('lb1 is killed; lb2 is backup');
    expect(await page.locator('.label-vip').count()).toBe(0);
    expect(events.filter((line) => !line.startsWith('file:'))).toEqual([]);
    await close();
  });

  it('shows the topology, tables, logs and packets of a moment that is chosen by keyboard', async () => {
    const { page, close } = await open('#fnat-keepalived');
    const timeline = page.getByRole('slider', { name: 'Selected moment' });
    const pressUntil = async (key: string, text: string) => {
      for (let i = 0; i < 30 && !(await timeline.getAttribute('aria-valuetext'))?.includes(text); i++)
        await page.keyboard.press(key);
      expect(await timeline.getAttribute('aria-valuetext')).toContain(text);
    };
    await page.getByRole('button', { name: 'Show all' }).focus();
    await page.keyboard.press('Tab');
    await pressUntil('Home', '0.000 s');
    await pressUntil('PageDown', 'lb1 loses power · master of VI_1: lb2');
    await page.keyboard.press('+');
    await page.getByLabel('Start of the visible period').waitFor();
    await page.keyboard.press('0');
    await page.getByLabel('Start of the visible period').waitFor({ state: 'detached' });
    expect(await page.locator('.topology svg').getAttribute('aria-label')).toContain('lb1 is killed; lb2 is master');

    const panel = page.getByRole('tabpanel');
    await page.getByRole('tab', { selected: true }).focus();
    await expect.poll(() => panel.locator('caption').allTextContents()).toEqual(['lb2']);
    await page.keyboard.press('ArrowRight');
    await panel.getByText('Entering MASTER STATE').first().waitFor();
    await page.keyboard.press('ArrowRight');
    expect(await panel.locator('[aria-current]').textContent()).toMatch(/lb2 → all.*(VRRPv2|ARP)/);
    await close();
  });

  /** Opens the report of a recorded run on a laptop's screen. */
  async function openRecorded(name: string, edit = (lab: LabPage) => lab) {
    const path = join(folder, name, 'report.html');
    writeRecordedReport(name, join(folder, name));
    const data = buildPageData(join(folder, name), '', { maxFileBytes: 0, maxSamples: 80_000 });
    writeFileSync(path, renderPageHtml({ ...data, labs: data.labs.map(edit) }, await buildReportTemplate()));
    return open('', 'light', 1440, path);
  }

  /** Returns whether all of an element can be seen without scrolling the page or a pane. */
  const isInView = (locator: Locator) =>
    locator
      .first()
      .evaluate(
        (element) =>
          new Promise((resolve) =>
            new IntersectionObserver(([entry]) => resolve((entry?.intersectionRatio ?? 0) > 0.99)).observe(element),
          ),
      );

  it('opens a long run with its error and table, and moves the cursor to a clicked row, step or check', async () => {
    const { page, close } = await openRecorded('stranded-fails');
    const failedRow = page.locator('.result tr:has(.mark-failed)');
    for (const locator of [page.locator('h1'), page.locator('.message-error'), failedRow])
      expect(await isInView(locator), String(locator)).toBe(true);
    expect((await page.locator('.step-bars text').allTextContents()).slice(-2)).toEqual([
      expect.stringMatching(/^6\. lb1 loses its /),
      '7. lb1 loses its link on front2',
    ]);
    await failedRow.click();
    await page.getByLabel('Start of the visible period').waitFor();
    for (const selector of ['.failure', '.step[aria-current] .step-head', '.check-failed .actual', '.moment-list'])
      expect(await isInView(page.locator(selector)), selector).toBe(true);
    expect(await page.getByRole('tab', { selected: true }).innerText()).toBe('Packets');
    await page.getByRole('tab', { name: 'Diagnosis' }).click();
    expect(await isInView(page.locator('.diagnosis-summary'))).toBe(true);
    const readout = page.locator('.readout');
    const failure = await readout.innerText();
    expect(failure).toContain('lb1 loses its link on front2');

    await page.locator('.step-head').nth(2).click();
    expect(await readout.innerText()).toContain('rs1 closes its port');
    await page.locator('.step-head').last().press('Enter');
    expect(await readout.innerText()).toBe(failure);
    await page.locator('.check-failed summary', { hasText: 'a fault that no timer bounds' }).click();
    expect(await readout.innerText()).not.toBe(failure);
    expect(await page.locator('.request').innerText()).toContain('from client to 10.40.0.100:80: timeout');
    await close();
  });

  it("shows the user's files in the Source tab", async () => {
    const { page, close } = await openRecorded('quorum-passes');
    await page.getByRole('tab', { name: 'Source' }).click();
    await page.locator('.source-code', { hasText: 'virtual_server' }).first().waitFor();
    await close();
  });

  it('puts the cursor on the outage that failed, and shows the lines of its step in the Source tab', async () => {
    const files = [{ path: 'a.conf', lines: Array.from({ length: 200 }, (_, i) => `line ${i + 1}`) }];
    const { page, close } = await openRecorded('backup-return', (lab) => ({
      ...lab,
      sources: { files, differences: [] },
      steps: lab.steps.map((step) => ({ ...step, sourceLines: ['a.conf:150'] })),
    }));
    const outageX = Number(await page.locator('.bar-outage-failed rect').getAttribute('x'));
    expect(Number(await page.locator('.cursor').getAttribute('x1'))).toBeCloseTo(outageX, 0);
    expect(await page.locator('.failure text').first().textContent()).toMatch(/^web: outage \d/);
    // Only checks took this server out.
    expect(await page.locator('.lane-name', { hasText: 'weight in web on lb1' }).count()).toBe(0);
    await page.getByRole('tab', { name: 'Source' }).click();
    expect(await isInView(page.locator('.source [aria-current]', { hasText: 'line 150' }))).toBe(true);
    await close();
  });

  it('opens a passing run on the healthy lab, and gives each log line and packet one row', async () => {
    const { page, close } = await open('#fnat-keepalived', 'light', 1440);
    expect(await page.locator('.request, .faulty, .failure').count()).toBe(0);
    await page.evaluate("location.hash = 'fnat-keepalived/3'");
    await page.locator('.readout', { hasText: 'lb1 loses power' }).waitFor();
    for (const name of ['Logs', 'Packets']) {
      await page.getByRole('tab', { name }).click();
      const heights = await page.locator('.moment-list tr').evaluateAll((rows) => rows.map((row) => row.clientHeight));
      expect(Math.max(...heights)).toBeLessThan(30);
      expect((await page.locator('.moment-list').boundingBox())?.width).toBeGreaterThan(700);
      expect(await page.locator('.moment-list').innerText()).not.toMatch(/(keepalived|nginx): [\w /]+ \d\d:\d\d:\d\d/);
    }
    await close();
  });

  it('groups the labs of the live view, and shows the common faults of a node first', async () => {
    const lab = fnatLab();
    const name = 'started';
    const available = [name, 'mine', 'example'].map((name) => ({
      name,
      description: '',
      isBundled: name !== 'mine',
      group: 'Tutorials',
    }));
    const info = {
      name,
      source: '',
      picture: buildDiagram(lab),
      faults: listAllFaults(lab),
      instancesByVip: {},
    };
    const moment = { nodes: [], masters: [], tables: [], activeChanges: [] };
    const requests: unknown[] = [];
    const body = await buildLivePage();
    const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
    await page.route('http://localhost/', (route) => route.fulfill({ contentType: 'text/html', body }));
    await page.routeWebSocket(/live/, (socket) => {
      const send = (message: PageMessage) => socket.send(JSON.stringify(message));
      send({ type: 'labs', labs: [{ name, state: 'running' }], available });
      socket.onMessage((request) => {
        requests.push(JSON.parse(String(request)));
        send({ type: 'lab-info', lab: name, info });
        send({ type: 'state', lab: name, state: { ...moment, name, status: 'running', probeStatus: '' } });
      });
    });
    await page.goto('http://localhost/#token');
    await page.getByRole('link', { name }).waitFor();
    expect(await page.locator('.start-page :is(h2, a)').allTextContents()).toEqual([
      'Running',
      name,
      'Yours',
      'mine',
      'Tutorials',
      'example',
    ]);

    await page.getByRole('link', { name }).click();
    await page.getByRole('button', { name: 'Node lb1' }).click();
    await page.getByText('More faults').waitFor();
    expect(await page.locator('.fault-buttons button:visible').allTextContents()).toEqual([
      'kill:lb1',
      'stop:lb1',
      'stop:lb1/keepalived',
      'cut:lb1',
      'loss:lb1',
      'delay:lb1',
    ]);
    await page.getByText('More faults').click();
    await page.getByRole('button', { name: 'pause:lb1' }).click();
    await expect.poll(() => requests.at(-1), { timeout: 10_000 }).toMatchObject({ type: 'fault', fault: 'pause:lb1' });
    await page.close();
  });

  it('blocks injected scripts', async () => {
    const { page, events, close } = await open('');
    const ran = await page.evaluate(() => {
      const script = document.createElement('script');
      script.textContent = 'globalThis.ran = true';
      document.body.append(script);
      return 'ran' in globalThis;
    });
    expect(ran).toBe(false);
    expect(events.join()).toContain('Content Security Policy');
    await close();
  });

  it.each([1300, 390])(
    'scrolls a linked check into view at a width of %i pixels, without horizontal overflow',
    async (width) => {
      const { page, close } = await open('#dr-one-arm/1/dr.bypass%3Aweb', 'light', width);
      expect(await page.locator('.current summary').first().isVisible()).toBe(true);
      const box = await page.locator('.current').boundingBox();
      expect(box && box.y >= 0 && box.y < 900).toBe(true);
      expect(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth)).toBe(true);
      await close();
    },
  );

  it.each(['light', 'dark'] as const)('has no axe violations in %s mode', async (scheme) => {
    for (const fragment of ['', '#dr-one-arm', '#fnat-keepalived']) {
      const { page, close } = await open(fragment, scheme);
      for (const step of await page.locator('.step').all()) {
        await step.evaluate((details: HTMLDetailsElement) => details.setAttribute('open', ''));
        await step.locator('.checks').first().waitFor();
      }
      await page.evaluate(() => {
        for (const details of document.querySelectorAll('details')) details.open = true;
      });
      await page.evaluate(axe.source);
      const violations = await page.evaluate(async () => {
        const { axe: pageAxe } = globalThis as unknown as {
          axe: { run: () => Promise<{ violations: { id: string }[] }> };
        };
        return (await pageAxe.run()).violations.map((v) => v.id);
      });
      expect([fragment, violations]).toEqual([fragment, []]);
      await close();
    }
  });
});
