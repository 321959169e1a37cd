import { execFileSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import type { CheckResult } from '../../../../src/core/events.ts';
import type { CheckId } from '../../../../src/core/model/checks.ts';
import { excuseInventedParts } from '../../../../src/verify/checks/invented-parts.ts';
import { importFixture, readNodeFile } from '../../../support/import-fixtures.ts';
import { renderTrackingPair } from '../../../support/keepalived-configs.ts';

/** Imports a service whose servers 10.7.0.2 and 10.7.0.21 run a missing script. */
function importChecks(getArguments: (address: string) => string) {
  const servers = ['10.7.0.2', '10.7.0.21'].map(
    (address) => `real_server ${address} 80 {\nMISC_CHECK {\nmisc_path "/opt/check ${getArguments(address)}"\n}\n}\n`,
  );
  return importFixture({
    'k.conf': `virtual_server 10.7.0.100 80 {\nlb_kind DR\nprotocol TCP\n${servers.join('')}}\n`,
  });
}

describe('the stand-in of a health check', () => {
  it.each([
    ["--host ADDRESS --user='probe'", ['--host', '10.7.0.21', '--user=probe'], '10.7.0.21'],
    ["--host='ADDRESS' -q", ["--host='10.7.0.2'", '-q'], '10.7.0.2'],
    ["'http://ADDRESS:80/a b'", ['http://10.7.0.21:80/a b'], '10.7.0.21'],
    ['--all', ['--all'], undefined],
  ])('with the arguments %s, called with %j, contacts %s', (text, argv, address) => {
    const imported = importChecks((one) => text.replace('ADDRESS', one));
    const script = `nc() { printf %s "$4"; }\n${readNodeFile(imported, 'lb1', '/opt/check')}`;
    expect(execFileSync('sh', ['-c', script, 'check', ...argv], { encoding: 'utf8' })).toBe(address ?? '');
  });

  it('makes the failure of a health check inconclusive, and those that follow in its step', () => {
    const { lab } = importChecks((address) => address);
    const fail = (id: CheckId, step: string): CheckResult => ({
      ...{ id, step, subject: 'tcp80', verdict: 'failed' },
      ...{ expected: '', actual: '', evidence: [], ms: 0 },
    });
    const health = excuseInventedParts(fail('health.removed', 'a'), lab, []);
    const later = ['a', 'b'].map((step) => excuseInventedParts(fail('failover.outage', step), lab, [health]).verdict);
    expect([health.verdict, ...later]).toEqual(['inconclusive', 'inconclusive', 'failed']);
    expect(health.actual).toContain('stand-in for /opt/check');
  });
});

it.each([
  ['ping -c 1 -I wan0 198.18.7.7', true],
  ['UPLINK="wan0"\ncurl -s --interface "$UPLINK" http://198.18.7.7/', true],
  ['# ping -I wan0 198.18.7.7\nip link show wan0', false],
])('gives both directors the interface by which the script %j sends: %s', (script, hasLink) => {
  const { 'a.conf': conf = '' } = renderTrackingPair('/etc/keepalived/check.sh');
  const { lab } = importFixture({ 'a.conf': conf, 'check.sh': `#!/bin/sh\n${script}\n` }, { confs: ['a.conf'] });
  const directors = lab.nodes.filter(({ kind }) => kind === 'director');
  expect(directors.map(({ interfaces }) => interfaces.some(({ name }) => name === 'wan0'))).toEqual([hasLink, hasLink]);
});
