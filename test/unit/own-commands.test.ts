import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { formatDiagnostic } from '../../src/lab/diagnostic.ts';
import { readLab } from '../../src/lab/read.ts';
import { partOf } from '../../src/layout/part-of.ts';
import type { Lab } from '../../src/model/lab.ts';
import { nodeOf } from '../../src/model/lookup.ts';
import { promisesOf } from '../../src/scenario/run.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-commands-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** Builds a lab in which a command adds the second service between two contract steps. */
function lab(command: string): Lab {
  writeFileSync(join(folder, 'k.conf'), 'global_defs { router_id lb }\n');
  writeFileSync(
    join(folder, 'lab.yaml'),
    `lab: later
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

function catalogued(name: string): Lab {
  const read = readLab(`labs/${name}/lab.yaml`);
  if (!read.ok) throw new Error(name);
  return read.value;
}

describe('a lab that runs commands in its nodes', () => {
  const reload = lab('{ on: lb, command: reload }');
  const services = (of: Lab) =>
    of.scenario.flatMap((step) => promisesOf(of, step).flatMap((p) => (p.id === 'table.services' ? [p.expected] : [])));

  it('expects a service added by a command only from its contract step onwards', () => {
    expect(services(reload)).toEqual([
      'services on lb: tcp 10.0.0.10:80',
      'services on lb: tcp 10.0.0.10:80, tcp 10.0.0.10:81',
    ]);
    const all = 'services on lb: tcp 10.0.0.10:80, tcp 10.0.0.10:81';
    expect(services(lab('{ on: client, command: reload }'))).toEqual([all, all]);
  });

  it('grants the usual root capabilities to those nodes, and only DAC_OVERRIDE to others', () => {
    expect(partOf(reload, nodeOf(reload, 'lb')).capabilities).toContain('KILL');
    expect(partOf(reload, nodeOf(reload, 'client')).capabilities).toEqual(['DAC_OVERRIDE']);
  });
  it('grants SETUID and SETGID only where keepalived runs health check scripts', () => {
    const [checked, plain] = [catalogued('sctp'), catalogued('dr-one-arm')];
    expect(partOf(checked, nodeOf(checked, 'lb')).capabilities).toEqual(['SETGID', 'SETUID', 'DAC_OVERRIDE']);
    expect(partOf(plain, nodeOf(plain, 'lb')).capabilities).toEqual(['DAC_OVERRIDE']);
  });
});
