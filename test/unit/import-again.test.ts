import { readdirSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { DIALECT } from '../../src/drivers/ipvs/dialect.ts';
import { keepalivedConf } from '../../src/drivers/keepalived-conf.ts';
import { readLab } from '../../src/lab/read.ts';
import type { Lab } from '../../src/model/lab.ts';
import { directors } from '../../src/model/lookup.ts';
import type { Service } from '../../src/model/service.ts';
import { endpoint } from '../../src/net/cidr.ts';
import { type ImportedFixture, imported, made } from './imported.ts';

/** Returns the part of a health check that survives an import, which comments out page digests and missing scripts. */
function healthSaid({ health }: Service): unknown {
  if (health?.probe.kind === 'misc') return undefined;
  if (health?.probe.kind !== 'http') return health && { ...health, port: undefined };
  const pages = health.probe.pages.map(({ digest, ...page }) =>
    digest === undefined ? page : { ...page, status: 200 },
  );
  return { ...health, port: undefined, probe: { ...health.probe, pages } };
}

/** Returns the service settings that keepalived.conf expresses. Full-NAT appears there as NAT. */
function serviceSaid(s: Service): unknown {
  const { mode, scheduler, persistence, hashesPort, tunnel, quorum, sorry } = s;
  const reals = s.reals.map((r) => [r.address, r.port, r.weight, r.mode]);
  return {
    ...{ mode: mode === 'fnat' ? 'nat' : mode, scheduler, persistence, hashesPort, tunnel, reals },
    ...{ health: healthSaid(s), quorum: quorum?.weight ?? 1, sorry: sorry?.address },
  };
}

/**
 * Returns the VRRP settings that keepalived.conf expresses. One sync daemon serves all instances on its interface.
 * Missing tracked scripts are omitted, along with their effect on priorities.
 */
function instancesSaid({ vrrp }: Lab) {
  return vrrp.map(
    ({ id, version, advert, members, addresses, preempt, unicast, refresh, syncDaemon, vmac, track }) => ({
      ...{ id, version, advert, preempt, unicast, refresh, vmac },
      ...(syncDaemon ? { syncDaemon } : {}),
      ...(track.length > 0 ? {} : { priorities: members.map((m) => m.priority) }),
      addresses: addresses.map((a) => a.address).sort(),
    }),
  );
}

const nameOf = (s: Service) => `${s.protocol} ${endpoint(s.vip, s.port)}`;

/** The bundled labs whose keepalived.conf is generated entirely from the lab file. */
const labs = readdirSync('labs').flatMap((name) => {
  const read = readLab(`labs/${name}/lab.yaml`);
  if (!read.ok) throw new Error(`labs/${name} is invalid`);
  const own = directors(read.value);
  const plain = own.every((d) => d.driver === 'ipvs' && !d.keepalived && !d.manual && d.setup === undefined);
  const confs = own.map((d) => [`${d.name}.conf`, keepalivedConf(read.value, d, DIALECT)] as const);
  const balances = read.value.services.length > 0 && confs.some(([, text]) => text.includes('virtual_server '));
  return plain && balances ? [{ name, lab: read.value, confs: Object.fromEntries(confs) }] : [];
});

describe('importing a generated configuration', () => {
  it.each(labs)('reproduces $name and reports omissions', ({ lab, confs }) => {
    const again: ImportedFixture = made(confs);
    for (const service of lab.services) {
      const same = again.lab.services.find((s) => nameOf(s) === nameOf(service));
      if (same) expect(serviceSaid(same)).toEqual(serviceSaid(service));
      else expect(again.lost.join('\n')).toContain(service.entry?.kind === 'mark' ? 'fwmark' : nameOf(service));
    }
    expect(instancesSaid(again.lab)).toMatchObject(instancesSaid(lab));
  });
});

describe('importing multiple configurations', () => {
  const balancing = (what: string) => `virtual_server ${what} {
  protocol TCP
  lb_kind DR
  real_server 10.0.0.2 80 {
  }
}
`;

  it('keeps only the first director without VRRP', () => {
    const one = balancing('10.0.0.100 80');
    const { lab, lost } = made({ 'a.conf': one, 'b.conf': one });
    expect(directors(lab).map((d) => d.name)).toEqual(['lb1']);
    expect(lost.join()).toMatch(/b\.conf:1 this director is not carried over: no vrrp_instance/);
  });
  it('fails and lists the omissions if nothing can be imported', () => {
    const one = balancing('fwmark 7');
    expect(imported({ 'a.conf': one, 'b.conf': one })).toMatch(
      /fwmark 7 is not carried over[\s\S]*nothing to make a lab of/,
    );
  });
  it('accepts timeouts without an importable service', () => {
    const vrrp =
      'vrrp_instance V {\n  interface eth0\n  virtual_router_id 7\n  virtual_ipaddress {\n    10.0.0.100\n  }\n}\n';
    const conf = `global_defs {\n  lvs_timeouts tcp 60\n}\n${vrrp}${balancing('fwmark 7')}`;
    expect(made({ 'a.conf': conf, 'b.conf': conf }).lab.vrrp).toHaveLength(1);
  });
  it('reports a sync daemon on an interface without a VRRP instance', () => {
    const conf = `global_defs {\n  lvs_sync_daemon eth7\n}\n${balancing('10.0.0.100 80')}`;
    expect(made({ 'a.conf': conf }).lost.join()).toMatch(/a\.conf:2 lvs_sync_daemon is not carried over/);
  });
});
