import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { formatTrustCommand } from '../../../src/cluster/proxy-stand-ins.ts';

it.each(['', 'a key, and no certificate\n'])('does not repair a file of authorities that has none (%#)', (text) => {
  const folder = mkdtempSync(join(tmpdir(), 'trust-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, 'ca.pem');
  writeFileSync(path, text);
  execFileSync('sh', ['-c', formatTrustCommand(path)]);
  expect(readFileSync(path, 'utf8')).toBe(text);
});
