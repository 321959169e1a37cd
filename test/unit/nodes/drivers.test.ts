import { describe, expect, it, vi } from 'vitest';
import { pinsClientsToDeadServers } from '../../../src/cluster/faults/server-effects.ts';
import { DRIVERS, MODES, PROTOCOLS, SCHEDULERS } from '../../../src/core/model/keywords.ts';
import { getDirectors, getNode, getService } from '../../../src/core/model/lookup.ts';
import { DPVS_DIALECT } from '../../../src/programs/dpvs/services.ts';
import type { Driver } from '../../../src/programs/drivers/driver.ts';
import { drivers, getLabDrivers } from '../../../src/programs/drivers/index.ts';
import { renderKeepalivedConf } from '../../../src/programs/keepalived/conf.ts';
import { collectLabErrors, fnatLab, labFromYaml } from '../../support/lab-fixtures.ts';

const LAB = `lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, lan: 10.0.0.1, lips: [10.0.0.200] }
  rs: { kind: realserver, lan: 10.0.0.2 }
services:
  web: { vip: 10.0.0.100, port: 80, mode: fnat, scheduler: wrr, reals: { rs: 1 } }
`;

/** Returns the errors of a lab file with the default driver's capabilities overridden. */
function errorsWith(capabilities: Partial<Driver>, text = LAB): string {
  const ipvsDriver = drivers[DRIVERS[0]];
  const original = { ...ipvsDriver };
  Object.assign(ipvsDriver, capabilities);
  try {
    return collectLabErrors(text).join('\n');
  } finally {
    Object.assign(ipvsDriver, original);
  }
}

describe('drivers', () => {
  it('are registered under their names', () =>
    expect(Object.entries(drivers).map(([name, driver]) => [name, driver.name])).toEqual(DRIVERS.map((d) => [d, d])));

  it('together support every mode, scheduler and protocol', () => {
    const all = Object.values(drivers);
    expect([...new Set(all.flatMap((d) => d.modes))].sort()).toEqual([...MODES].sort());
    expect([...new Set(all.flatMap((d) => d.schedulers))].sort()).toEqual([...SCHEDULERS].sort());
    expect([...new Set(all.flatMap((d) => d.protocols))].sort()).toEqual([...PROTOCOLS].sort());
  });

  it('are assigned to all directors and no other nodes', () => {
    const lab = fnatLab();
    expect(lab.nodes.filter((n) => n.driver !== undefined)).toEqual(getDirectors(lab));
    expect(getLabDrivers(lab)).toEqual([drivers.ipvs]);
  });
});

describe('driver key in a lab file', () => {
  it.each([
    [
      'rejects an unknown driver',
      LAB.replace('lb: { kind', 'lb: { driver: katran, kind'),
      /:5:17 expected one of ipvs, dpvs, not "katran"/,
    ],
    [
      'rejects a driver on a node that is not a director',
      LAB.replace('rs: { kind', 'rs: { driver: ipvs, kind'),
      /:6:.*only a director has a driver; "rs" is a realserver/,
    ],
    [
      'rejects a driver in a lab without directors',
      'lab: x\ndriver: ipvs\nsegments: { lan: 10.0.0.0/24 }\nnodes: { c: { kind: client, lan: 10.0.0.9 } }\n',
      /:2:.*driver has no effect: the lab has no director/,
    ],
  ])('%s', (_what, text, expected) => expect(collectLabErrors(text).join('\n')).toMatch(expected));
});

describe('unsupported driver features', () => {
  it.each<[string, Partial<Driver>, RegExp]>([
    ['a mode', { modes: ['nat', 'dr'] }, /:8:43 driver ipvs does not support mode fnat; it supports nat, dr/],
    [
      'a scheduler',
      { schedulers: ['rr', 'wlc'] },
      /:8:60 driver ipvs does not support scheduler wrr; it supports rr, wlc/,
    ],
    ['an address family', { families: [6] }, /:8:15 driver ipvs does not support IPv4; it supports 6/],
    ['a transport', { protocols: ['udp'] }, /driver ipvs does not support tcp; it supports udp/],
    [
      'a driver-specific restriction',
      { validateService: () => [{ key: 'port', reason: 'port 80 is not for it' }] },
      /:8:33 port 80 is not for it/,
    ],
  ])('reports the location of the error for %s', (_what, capabilities, expected) => {
    expect(collectLabErrors(LAB)).toEqual([]);
    expect(errorsWith(capabilities)).toMatch(expected);
  });

  it('rejects real servers of another address family unless the driver translates', () => {
    const mixedFamilyLab = LAB.replace('lan: 10.0.0.0/24', 'lan: [10.0.0.0/24, "2001::/64"]').replace(
      'rs: { kind: realserver, lan: 10.0.0.2 }',
      'rs: { kind: realserver, lan: "2001::2" }',
    );
    expect(collectLabErrors(mixedFamilyLab).join('\n')).toMatch(
      /only IPv6 addresses and VIP 10.0.0.100 is IPv4: kernel LVS cannot translate/,
    );
    const ipv6LipLab = mixedFamilyLab
      .replace('lips: [10.0.0.200]', 'lips: ["2001::200"]')
      .replace('lan: 10.0.0.1,', 'lan: [10.0.0.1, "2001::1"],');
    expect(errorsWith({ mixedFamilyError: undefined }, ipv6LipLab)).toBe('');
  });
});

describe('DPVS', () => {
  const createLab = (keys: string) => labFromYaml(`driver: dpvs\n${LAB.replace('reals: { rs: 1 }', keys)}`);

  it('keeps persistent clients on a server that a health check has inhibited', () => {
    const lab = createLab('reals: { rs: 1 }, persistence: 60s, health: { tcp: 1s, interval: 1s, inhibit: true }');
    expect(pinsClientsToDeadServers(lab, getService(lab, 'web'))).toBe(true);
  });

  it('names the method of a real server that has its own mode', () => {
    const text = LAB.replace(', lips: [10.0.0.200]', '')
      .replace('mode: fnat', 'mode: dr, health: { tcp: 1s, interval: 1s }')
      .replace('rs: 1', 'rs: { weight: 1, mode: tun }');
    const lab = labFromYaml(`driver: dpvs\n${text}`);
    expect(renderKeepalivedConf(lab, getNode(lab, 'lb'), DPVS_DIALECT)).toContain('lvs_method TUN');
  });

  it('lists its connections without its templates', async () => {
    const run = vi.fn(async () => '[1]tcp  90s  TCP_EST 10.0.0.9:40000 10.0.0.100:80 10.0.0.200:1025 10.0.0.2:80\n');
    const admin = drivers.dpvs.createAdmin(run, getNode(createLab('reals: { rs: 1 }'), 'lb'));
    expect(await admin.listConnections()).toEqual([
      { client: '10.0.0.9', clientPort: 40_000, address: '10.0.0.100', port: 80 },
    ]);
    expect(run).toHaveBeenCalledWith(['ipvsadm', '-lnc']);
  });
});
