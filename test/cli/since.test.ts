import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { readChangeFixture, writeVersion } from '../support/change.ts';
import { runLab } from '../support/warm-lab.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-since-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
const old = join(folder, 'old');
writeVersion(old, readChangeFixture('lvs'));
const files = writeVersion(join(folder, 'new'), readChangeFixture('lvs'));

it.each([
  ['the files have not changed', ['--since', old], 0],
  ['is neither a folder nor a revision', ['--since', 'yesterday'], 2],
  ['--since cannot be combined with --bail', ['--since', old, '--bail'], 2],
  ['--accept', ['--accept', 'restart'], 2],
])('responds without an engine: %s', async (message, options, code) => {
  const result = await runLab(['test', ...files, ...options], { env: { DOCKER_HOST: 'tcp://127.0.0.1:1' } });
  expect(result.stdout + result.stderr).toContain(message);
  expect(result.code).toBe(code);
});

it('has no verdict if a file next to the given ones was deleted', async () => {
  const [earlier, report] = [join(folder, 'earlier'), join(folder, 'report')];
  writeVersion(earlier, {
    ...readChangeFixture('lvs'),
    'lb1/nginx.conf': readChangeFixture('nginx')['nginx.conf'] ?? '',
  });
  const { code } = await runLab(['test', ...files, '--since', earlier, '--report', report]);
  expect(code).toBe(3);
  expect(readFileSync(join(report, 'change.json'), 'utf8')).toContain('nginx.conf: it was deleted');
});
