/**
 * Tests the report page in a real browser: Content Security Policy, no network requests, and accessibility including
 * contrast.
 */
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import axe from 'axe-core';
import { type Browser, chromium } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { buildReportTemplate } from '../../scripts/page.mjs';
import { requireDefined } from '../../src/core/model/lookup.ts';
import { buildPageData, renderPageHtml } from '../../src/report/page/write.ts';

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
  async function open(fragment: string, colorScheme: 'light' | 'dark' = 'light', width = 1300) {
    const context = await browser.newContext({ colorScheme, viewport: { width, height: 900 } });
    const page = await context.newPage();
    const events: string[] = [];
    page.on('console', (message) => events.push(message.text()));
    page.on('pageerror', (error) => events.push(error.message));
    page.on('request', (request) => events.push(request.url()));
    await page.goto(`${pathToFileURL(file)}${fragment}`);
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
    await pressUntil('PageDown', 'kill:lb1 · master of VI_1: lb2');
    await page.keyboard.press('+');
    await page.getByLabel('Start of the visible period').waitFor();
    await page.keyboard.press('0');
    await page.getByLabel('Start of the visible period').waitFor({ state: 'detached' });
    expect(await page.locator('.topology svg').getAttribute('aria-label')).toContain('lb1 is killed; lb2 is master');

    const panel = page.getByRole('tabpanel');
    await page.getByRole('tab', { selected: true }).focus();
    await page.keyboard.press('ArrowRight');
    await panel.getByText('Entering MASTER STATE').first().waitFor();
    await page.keyboard.press('ArrowRight');
    await expect.poll(() => panel.locator('caption').allTextContents()).toEqual(['lb2']);
    await page.keyboard.press('ArrowRight');
    expect(await panel.locator('[aria-current]').textContent()).toMatch(/lb2 → all.*(VRRPv2|ARP)/);
    await close();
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
