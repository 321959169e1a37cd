import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { lintLab } from '../../../../src/config/lint/lint.ts';
import { readLabFile } from '../../../../src/config/read.ts';
import { getNode } from '../../../../src/core/model/lookup.ts';
import { restoreSourcePaths } from '../../../../src/programs/source-paths.ts';
import { importFixture, readNodeFile } from '../../../support/import-fixtures.ts';

const INSTANCE = `# One file for both directors.

vrrp_instance front {
  interface eth0
  virtual_router_id 7
  priority 100
  virtual_ipaddress {
    10.7.0.80/24
  }
}
`;
const renderService = (comment = '') => `
virtual_server 10.7.0.80 80 {
  delay_loop 1
  lb_algo rr
  lb_kind DR
  protocol TCP

  real_server 10.7.0.21 80 {
    TCP_CHECK {
      connect_timeout 1
      conect_port 80 ${comment}
    }
  }
}
`;

/** Returns what `lab validate` says about the misspelt keyword. */
function listWarnings(files: Readonly<Record<string, string>>): readonly string[] {
  const { folder } = importFixture(files, { confs: ['keepalived.conf'] });
  const file = readLabFile(join(folder, 'lab.yaml'));
  if (!file.ok) throw new Error('the lab file is invalid');
  const warnings = lintLab(file.value).filter(({ id }) => id === 'unknown-keyword');
  return [...file.value.remarks, ...warnings.map((w) => `${w.file.replace(/.*\//, '')}:${w.location?.line}`)];
}

describe("an error that a derived backup shares is reported once, at the user's line", () => {
  it('in the main file', () =>
    expect(listWarnings({ 'keepalived.conf': INSTANCE + renderService() })).toEqual(['keepalived.conf:21']));

  it('in an included file', () => {
    const files = { 'keepalived.conf': `${INSTANCE}include web.conf\n`, 'web.conf': renderService() };
    expect(listWarnings(files)).toEqual(['web.conf:11']);
  });

  it('unless a comment suppresses it', () => {
    const text = INSTANCE + renderService('# lint_ignore unknown-keyword: on purpose');
    expect(listWarnings({ 'keepalived.conf': text })).toEqual([]);
  });

  it("in the log of the backup's keepalived", () => {
    const imported = importFixture({ 'keepalived.conf': INSTANCE + renderService() });
    const lines = readNodeFile(imported, 'lb2')?.split('\n') ?? [];
    const warning = `(Line ${lines.findIndex((line) => line.includes('conect_port')) + 1}) Unknown keyword`;
    expect(restoreSourcePaths(getNode(imported.lab, 'lb2'), warning)).toMatch(/keepalived.conf: Line 21\) Unknown/);
  });
});

it('blames no line for the priority of a derived backup, which cannot be below 1', () => {
  const { folder, guesses } = importFixture({ 'keepalived.conf': INSTANCE.replace('priority 100', 'priority 1') });
  const file = readLabFile(join(folder, 'lab.yaml'));
  if (!file.ok) throw new Error('the lab file is invalid');
  expect(lintLab(file.value).map(({ id }) => id)).not.toContain('equal-priorities');
  expect(guesses).toContainEqual(expect.stringMatching(/lb2 is a backup .* apart from its addresses$/));
});
