import { execFileSync } from 'node:child_process';
import { mkdtempSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { expect, it } from 'vitest';

it('a node reports checksums of regular files and does not block on devices or pipes', () => {
  const folder = mkdtempSync(join(tmpdir(), 'lvslab-checksums-'));
  const tempPath = (name: string) => join(folder, name);
  for (const name of ['ip', 'svc']) writeFileSync(tempPath(name), '#!/bin/sh\n', { mode: 0o755 });
  writeFileSync(tempPath('conf'), 'a\n');
  symlinkSync('/dev/zero', tempPath('device'));
  execFileSync('mkfifo', [tempPath('pipe')]);
  const files = ['device', 'conf', 'pipe', 'missing'].map(tempPath);
  const output = execFileSync('sh', ['images/node/lib/inspect-node.sh', '--', '', '0', ...files], {
    env: { ...process.env, PATH: `${folder}${delimiter}${process.env['PATH']}` },
    encoding: 'utf8',
    timeout: 60_000,
  });
  expect(output).toBe(
    `--\n--\n--\n87428fc522803d31065e7bce3cf03fe475096631e5e07bbd7a0fde60c4cf25c7  ${tempPath('conf')}\n`,
  );
});
