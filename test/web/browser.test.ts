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
import { buildPageData } from '../../src/report/page/build-page-data.ts';
import { renderPageHtml } from '../../src/report/page/html.ts';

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
      maxSamples: 2000,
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
    await page.hover('.timeline svg');
    expect(await page.locator('.readout').textContent()).toMatch(/^[+−]\d+\.\d{3} s: /);
    expect(events.filter((line) => !line.startsWith('file:'))).toEqual([]);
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
