/** Builds the manual, and uses `lab docs` from the packed tarball. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { chromium } from 'playwright-core';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { linkDependencies } from '../../support/dependencies.ts';

const CHROMIUM = '/usr/bin/chromium';
const folder = mkdtempSync(join(tmpdir(), 'lvslab-manual-'));
const cli = join(folder, 'package', 'bin', 'lab');

beforeAll(() => {
  execFileSync(process.execPath, ['scripts/docs.mjs'], { env: { ...process.env, NODE_ENV: 'production' } });
  execFileSync('npm', ['pack', '--ignore-scripts', '--silent', '--pack-destination', folder]);
  execFileSync('tar', ['-xzf', ...readdirSync(folder)], { cwd: folder });
  linkDependencies(folder);
}, 600_000);
afterAll(() => rmSync(folder, { recursive: true, force: true }));

async function startDocs(...args: string[]) {
  const child = spawn(process.execPath, [cli, 'docs', ...args], { cwd: folder, stdio: ['ignore', 'pipe', 'inherit'] });
  onTestFinished(() => void child.kill());
  const [line] = await once(createInterface(child.stdout), 'line');
  return { child, url: new URL(line) };
}

function runDocs(...args: string[]): void {
  execFileSync(process.execPath, [cli, 'docs', ...args], { cwd: folder, stdio: 'pipe', timeout: 60_000 });
}

it('serves a topic on the loopback address until it is interrupted', async () => {
  const { child, url } = await startDocs('dr.return');
  expect(url.href).toMatch(/^http:\/\/127\.0\.0\.1:\d+\/checks\.html#drreturn$/);
  expect(await (await fetch(url)).text()).toContain('id="drreturn"');
  expect((await fetch(new URL('/package.json', url))).status).toBe(404);
  expect(() => runDocs('--port', url.port)).toThrow(`cannot listen on port ${url.port}`);
  child.kill('SIGINT');
  expect(await once(child, 'exit')).toEqual([0, null]);
});

it('suggests a topic for a misspelled word', () => expect(() => runDocs('killl')).toThrow('did you mean "kill"'));

it('includes the licences of the libraries in the site', () =>
  expect(readFileSync(join(folder, 'package', 'site', 'licenses.txt'), 'utf8')).toMatch(/\bvitepress \d/));

it.skipIf(!existsSync(CHROMIUM))('can be searched and navigated without other servers', async () => {
  const { url } = await startDocs();
  const args = process.getuid?.() === 0 ? ['--no-sandbox'] : []; // Chromium has no sandbox for root
  const browser = await chromium.launch({ executablePath: CHROMIUM, args });
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  const problems: string[] = [];
  page.on('pageerror', (error) => problems.push(error.message));
  page.on('request', (request) => /^http(?!:\/\/127\.0\.0\.1)/.test(request.url()) && problems.push(request.url()));
  page.on('response', (response) => response.status() >= 400 && problems.push(response.url()));
  await page.goto(url.href, { waitUntil: 'networkidle' });
  await page.getByRole('button', { name: 'Search' }).click();
  await page.getByRole('searchbox').fill('Firewall marks');
  await page.locator('.VPLocalSearchBox a[href="/lab-fwmark.html#firewall-marks"]').click();
  await page.getByRole('img', { name: 'The nodes and segments of fwmark' }).waitFor();
  expect(problems).toEqual([]);
});
