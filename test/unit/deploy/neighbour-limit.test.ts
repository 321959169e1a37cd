import { describe, expect, it } from 'vitest';
import { LABEL } from '../../../src/core/model/docker-labels.ts';
import type { RunningLab } from '../../../src/deploy/lab-state.ts';
import { requireNeighbourCapacity } from '../../../src/deploy/neighbour-limit.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';

const SERVERS = Array.from({ length: 600 }, (_, i) => ({
  name: `rs${i}`,
  address: `10.0.${1 + (i >> 7)}.${1 + (i % 128)}`,
}));
const lab = labFromYaml(`lab: many
segments: { lan: 10.0.0.0/16 }
nodes:
  client: { kind: client, lan: 10.0.0.9 }
  lb1: { kind: director, lan: 10.0.0.1 }
  lb2: { kind: director, lan: 10.0.0.2 }
${SERVERS.map(({ name, address }) => `  ${name}: { kind: realserver, lan: ${address} }`).join('\n')}
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { ${SERVERS.map(({ name }) => `${name}: 1`).join(', ')} } }
vrrp:
  V: { on: lan, id: 1, priorities: { lb1: 100, lb2: 90 }, addresses: [web] }
`);

function checkCapacity(kernel: string, thresh3: number): Promise<void> {
  const nodes = new Map(['lb1', 'lb2'].map((name) => [name, { labels: { [LABEL.kernel]: kernel } }]));
  const runInFabric = async () =>
    JSON.stringify([
      { name: 'arp_cache', thresh3 },
      { name: 'arp_cache', dev: 'lo' },
    ]);
  return requireNeighbourCapacity({ lab, running: { nodes } as unknown as RunningLab, runInFabric });
}

describe('two directors with 600 servers each', () => {
  it('do not fit into the default table of a kernel that they share', () =>
    expect(checkCapacity('host', 1024)).rejects.toThrow(/1200 neighbours in all.*gc_thresh3 is 1024/));

  it('fit into a larger table', () => expect(checkCapacity('host', 4096)).resolves.toBeUndefined());

  it('fit into kernels of their own', () => expect(checkCapacity('uml', 1024)).resolves.toBeUndefined());
});
