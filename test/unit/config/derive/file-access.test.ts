import { realpathSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { readLab, recordImport } from '../../../../src/config/read.ts';
import { formatDiagnostic } from '../../../../src/core/errors/diagnostic.ts';
import { writeTempFiles } from '../../../support/import-fixtures.ts';
import { renderVirtualServer } from '../../../support/keepalived-configs.ts';

const START = process.cwd();
afterEach(() => {
  process.chdir(START);
  vi.unstubAllEnvs();
});

/** Creates a lab in work/lab whose director has the keys `keys`, and enters work. */
function createProject(keys: string) {
  const folder = realpathSync(
    writeTempFiles({
      'work/lab/lab.yaml': `lab: x
segments: { lan: 10.40.0.0/24 }
nodes:
  client: { kind: client, lan: 10.40.0.9 }
  lb: { kind: director, lan: 10.40.0.1, ${keys} }
`,
      'work/k.conf': renderVirtualServer(),
      'work/including.conf': `include link.conf\n${renderVirtualServer()}`,
      'work/token': 'Zq7xKw9m\n',
      'other/k.conf': renderVirtualServer(),
      'other/token': 'Zq7xKw9m\n',
    }),
  );
  symlinkSync('../other/k.conf', join(folder, 'work/link.conf'));
  vi.stubEnv('XDG_STATE_HOME', join(folder, 'state'));
  process.chdir(join(folder, 'work'));
}

function listErrors(allowOutside = false): string {
  const lab = readLab('lab/lab.yaml', { allowOutside });
  return lab.ok ? '' : lab.error.map(formatDiagnostic).join('\n');
}

it('reads a configuration under the working directory', () => {
  createProject('keepalived: ../k.conf');
  expect(listErrors()).toBe('');
});

it.each([
  'keepalived: ../token',
  'haproxy: ../token',
  'nginx: ../token',
  'ipvsadm: ../token',
  'keepalived: ../../other/k.conf',
  'keepalived: ../link.conf',
  'keepalived: ../including.conf',
  'keepalived: ../k.conf, files: { /etc/token: ../token }',
  'keepalived: ../k.conf, pages: { /token: { file: ../token } }',
])('refuses %s', (keys) => {
  createProject(keys);
  const errors = listErrors();
  expect(errors).toContain('outside');
  expect(errors).not.toContain('Zq7x');
});

it('reads a configuration elsewhere with allowOutside, or after an import of it', () => {
  createProject('keepalived: ../../other/k.conf');
  expect(listErrors(true)).toBe('');
  recordImport('lab/lab.yaml', ['../other/k.conf']);
  expect(listErrors()).toBe('');
});

it('refuses another kind of file next to an imported one', () => {
  createProject('keepalived: ../../other/token');
  recordImport('lab/lab.yaml', ['../other/k.conf']);
  expect(listErrors()).toContain('outside');
});
