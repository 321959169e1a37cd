import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { buildNodeConfig } from '../../../src/cluster/provision/build-node-config.ts';
import { readLab } from '../../../src/config/read.ts';
import { formatDiagnostic } from '../../../src/core/errors/diagnostic.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import { declareStepChecks } from '../../../src/verify/steps/plan.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-commands-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** Builds a lab in which a command adds the second service between two contract steps. */
function labWithCommand(command: string, isUnconfigured = true): Lab {
  writeFileSync(join(folder, 'k.conf'), 'global_defs { router_id lb }\n');
  writeFileSync(
    join(folder, 'lab.yaml'),
    `lab: later
unconfigured: ${isUnconfigured}
segments: { lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, lan: 10.0.0.1 }
  lb: { kind: director, lan: 10.0.0.2, keepalived: ./k.conf }
  rs: { kind: realserver, lan: 10.0.0.3 }
services:
  first: { vip: 10.0.0.10, port: 80, mode: dr, reals: { rs: 1 } }
  second: { vip: 10.0.0.10, port: 81, mode: dr, reals: { rs: 1 } }
scenario:
  - contract: first
  - run: ${command}
  - contract: second
`,
  );
  const result = readLab(join(folder, 'lab.yaml'));
  if (!result.ok) throw new Error(result.error.map(formatDiagnostic).join('\n'));
  return result.value;
}

function loadBundledLab(name: string): Lab {
  const result = readLab(`labs/${name}/lab.yaml`);
  if (!result.ok) throw new Error(name);
  return result.value;
}

describe('a lab that runs commands in its nodes', () => {
  const reloadLab = labWithCommand('{ on: lb, command: reload }');
  const expectedServices = (testLab: Lab) =>
    testLab.scenario.flatMap((step) =>
      declareStepChecks(testLab, step).flatMap((p) => (p.id === 'table.services' ? [p.expected] : [])),
    );

  it('expects a service added by a command only from its contract step onwards, if it starts unconfigured', () => {
    expect(expectedServices(reloadLab)).toEqual([
      'services on lb: tcp 10.0.0.10:80',
      'services on lb: tcp 10.0.0.10:80, tcp 10.0.0.10:81',
    ]);
    const bothServices = 'services on lb: tcp 10.0.0.10:80, tcp 10.0.0.10:81';
    expect(expectedServices(labWithCommand('{ on: lb, command: reload }', false))).toEqual([
      bothServices,
      bothServices,
    ]);
  });

  it('grants the usual root capabilities to those nodes, and only DAC_OVERRIDE to others', () => {
    expect(buildNodeConfig(reloadLab, getNode(reloadLab, 'lb')).capabilities).toContain('KILL');
    expect(buildNodeConfig(reloadLab, getNode(reloadLab, 'client')).capabilities).toEqual(['DAC_OVERRIDE']);
  });
  it('grants SETUID and SETGID only where keepalived runs health check scripts', () => {
    const scriptCheckLab = loadBundledLab('sctp');
    const plainLab = loadBundledLab('dr-one-arm');
    expect(buildNodeConfig(scriptCheckLab, getNode(scriptCheckLab, 'lb')).capabilities).toEqual([
      'SETGID',
      'SETUID',
      'DAC_OVERRIDE',
    ]);
    expect(buildNodeConfig(plainLab, getNode(plainLab, 'lb')).capabilities).toEqual(['DAC_OVERRIDE']);
  });
});
