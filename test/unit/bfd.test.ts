import { describe, expect, it } from 'vitest';
import type { Testbed } from '../../src/checks/bed.ts';
import { bfdChecks } from '../../src/checks/routes.ts';
import { readLab } from '../../src/lab/read.ts';
import { nodeOf } from '../../src/model/lookup.ts';
import { routing } from '../../src/nodes/frr-conf.ts';

describe('BFD with BGP', () => {
  const read = readLab('labs/dr-bgp/lab.yaml');
  if (!read.ok) throw new Error('labs/dr-bgp is invalid');
  const files = (node: string) => routing(read.value, nodeOf(read.value, node), 'addresses').files;

  it('configures static bfdd sessions on a director, so that bgpd does not recreate them', () => {
    const { '/etc/frr/bfdd.conf': bfdd, '/etc/frr/bgpd.conf': bgpd } = files('lb1');
    expect(bfdd).toContain(' peer 172.20.0.1 local-address 172.20.0.2 interface eth0\n  profile wan\n exit\n');
    expect(bgpd).not.toContain('bfd');
  });

  it('lets bgpd create the sessions on a router', () => {
    const { '/etc/frr/bfdd.conf': bfdd, '/etc/frr/bgpd.conf': bgpd } = files('switch');
    expect(bgpd).toContain(' neighbor 172.20.0.2 bfd profile wan\n');
    expect(bfdd).not.toContain(' peer ');
  });

  it("fails if a router's receive interval is longer than in the lab file", async () => {
    const [domain] = read.value.bgp ?? [];
    if (!domain) throw new Error('labs/dr-bgp has no BGP');
    const of = (receive: number) => async () => {
      const timers = { 'receive-interval': receive, 'remote-transmit-interval': 600, 'remote-detect-multiplier': 2 };
      return JSON.stringify(['172.20.0.2', '172.20.0.6'].map((peer) => ({ peer, status: 'up', ...timers })));
    };
    const look = (receive: number) =>
      bfdChecks(read.value, domain)[0]?.look({ lab: read.value, run: of(receive) } as unknown as Testbed);
    expect(await look(600)).toMatchObject({
      ok: true,
      seen: 'lb1: every 600 ms, 2 misses; lb2: every 600 ms, 2 misses',
    });
    expect(await look(2400)).toMatchObject({ ok: false, seen: expect.stringContaining('lb1: every 2.40 s, 2 misses') });
  });
});
