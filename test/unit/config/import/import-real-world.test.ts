import { describe, expect, it } from 'vitest';
import {
  findHazardStep,
  importFixture,
  listImportedSteps,
  tryImportFixture,
} from '../../../support/import-fixtures.ts';

/** Builds an OpenStack Neutron router configuration with `address` on a different interface than the adverts. */
const neutronConf = (address: string) => `vrrp_instance VR_1 {
  interface ha-1
  virtual_router_id 1
  virtual_ipaddress {
    169.254.0.1/24 dev ha-1
  }
  virtual_ipaddress_excluded {
    10.0.0.1/24 dev qr-1
    ${address}
  }
}
`;

describe('importing real-world configurations', () => {
  it('infers the router from virtual_routes (OpenStack Octavia)', () => {
    const { lab, guesses } = importFixture({
      'k.conf': `vrrp_instance amphora {
  interface eth1
  virtual_router_id 1
  unicast_src_ip 10.0.0.10
  virtual_ipaddress {
    10.0.0.37 dev eth1
  }
  virtual_routes {
    10.0.0.0/24 dev eth1 src 10.0.0.37 scope link table 1
    default via 10.0.0.1 dev eth1 onlink table 1
  }
}
virtual_server 10.0.0.37 53 {
  lb_kind NAT
  protocol UDP
  real_server 10.0.0.99 53 { }
}
`,
    });
    expect(lab.nodes.find((n) => n.kind === 'switch')?.interfaces[0]?.addresses[0]?.address).toBe('10.0.0.1');
    expect(guesses.join()).not.toMatch(/(the|this) router/);
  });

  it('imports an IPv6 VIP on a different interface than the adverts (OpenStack Neutron)', () => {
    const { lab, warnings } = importFixture({ 'k.conf': neutronConf('2001:db8::1/64 dev qr-1') });
    expect(lab.vrrp[0]?.addresses.map((a) => a.address)).toEqual(['169.254.0.1', '10.0.0.1', '2001:db8::1']);
    expect([lab.findings, warnings.join()]).toEqual([[], expect.not.stringContaining('not imported')]);
  });

  it('expects no particular master when priorities are equal', () => {
    const conf = (priority: number) => `vrrp_instance V {
  interface eth0
  virtual_router_id 1
  priority ${priority}
  virtual_ipaddress { 10.0.0.37/24 }
}
`;
    const importPair = (secondPriority: number) =>
      importFixture({ 'a.conf': conf(50), 'b.conf': conf(secondPriority) });
    expect(findHazardStep(importPair(60), 'lost director')).toMatchObject({ faults: [{ text: 'kill:lb2' }] });
    expect(listImportedSteps(importPair(50)).slice(1, 5)).toEqual([
      'kill:lb1',
      'kill:lb2',
      'cut:lb1@lan',
      'cut:lb2@lan',
    ]);
    expect(JSON.stringify(importPair(50).lab.scenario)).not.toContain('"master"');
  });

  it('tests a VIP without virtual servers by having the directors serve requests', () => {
    const conf = (state: string, extraLines: string) => `vrrp_instance V {
  state ${state}
  interface ens18
  virtual_router_id 1
  priority ${state === 'MASTER' ? 150 : 100}
  virtual_ipaddress {
    fe80::1/64
    2001:db8::37/64
    10.0.0.37
  }
  ${extraLines}
}
`;
    const importPair = (extraLines = '') =>
      importFixture({ 'a.conf': conf('MASTER', extraLines), 'b.conf': conf('BACKUP', extraLines) });
    expect(findHazardStep(importPair(), 'lost director')).toMatchObject({
      faults: [{ text: 'kill:lb1' }],
    });
    expect(importPair().lab.blackBoxServices).toMatchObject([{ vip: '2001:db8::37', port: 80, app: 'http' }]);
    expect(importPair().lab.nodes.map((n) => [n.name, n.serve.map((s) => s.port)])).toEqual([
      ['client', []],
      ['lb1', [80]],
      ['lb2', [80]],
    ]);
    // The first address determines the family; keepalived ignores addresses of the other family.
    expect(importPair().warnings.join()).toMatch(
      /a\.conf:9 .*keepalived ignores this address because the first one is IPv6/,
    );
    // With no_accept the director drops packets to the VIP, so it cannot respond.
    const withoutRequests = importPair('no_accept');
    expect(JSON.stringify(withoutRequests.lab.scenario)).not.toContain('curl');
    expect(withoutRequests.lab.blackBoxServices).toBeUndefined();
    expect(listImportedSteps(withoutRequests).slice(0, 3)).toEqual(['vrrp', 'kill:lb1', 'cut:lb1@lan']);
  });

  it('does not model a link-local VIP on an interface without other IPv6 addresses (OpenStack Neutron)', () => {
    const { lab, warnings } = importFixture({
      'k.conf': neutronConf('fe80::f816:3eff:fe4c:9eb7/64 dev qr-1 scope link'),
    });
    expect(lab.vrrp[0]?.addresses.map((a) => a.address)).toEqual(['169.254.0.1', '10.0.0.1']);
    expect(warnings.join()).toContain('ignored fe80::f816:3eff:fe4c:9eb7');
  });

  it('imports an advertised IPv6 VIP with an excluded IPv4 VIP', () => {
    const conf = (priority: number) => `vrrp_instance V {
  interface eth0
  virtual_router_id 5
  priority ${priority}
  virtual_ipaddress { 2001:db8::80/64 }
  virtual_ipaddress_excluded { 10.0.0.80/24 }
}
${['10.0.0', '2001:db8:'].map((net, i) => `virtual_server ${net}${i ? ':' : '.'}80 443 {\n  lb_kind DR\n  protocol TCP\n  real_server ${net}${i ? ':' : '.'}21 443 { }\n}\n`).join('')}`;
    const { lab } = importFixture({ 'a.conf': conf(100), 'b.conf': conf(90) });
    expect(lab.vrrp[0]).toMatchObject({
      version: 3,
      addresses: [{ address: '2001:db8::80' }, { address: '10.0.0.80' }],
    });
  });

  it('tests only VIP ownership when each director has a different real server, as in database pairs', () => {
    const conf = (priority: number, realServer: string) => `vrrp_instance V {
  interface eth1
  virtual_router_id 5
  priority ${priority}
  virtual_ipaddress { 10.0.0.200 }
}
virtual_server 10.0.0.200 3306 {
  lb_kind DR
  protocol TCP
  real_server ${realServer} 3306 {
    TCP_CHECK { }
  }
}
`;
    const importPair = (secondRealServer: string) =>
      importFixture({ 'a.conf': conf(100, '10.0.0.11'), 'b.conf': conf(90, secondRealServer) });
    expect(findHazardStep(importPair('10.0.0.12'), 'lost director')).toMatchObject({ faults: [{ text: 'kill:lb1' }] });
    expect(importPair('10.0.0.12').warnings).toEqual([
      'b.conf:10 `real_server 10.0.0.12 3306 {` differs from line 10 on lb1',
      expect.stringMatching(
        /^tcp 10\.0\.0\.200:3306: a\.conf:7: each director forwards it to a different single server/,
      ),
    ]);
    expect(importPair('10.0.0.11').lab.services).toHaveLength(1);
  });

  it('allows the same link-local VIP on several segments, as on IPv6 routers', () => {
    const instanceConf = (id: number) => `vrrp_instance V${id} {
  interface eth${id}
  virtual_router_id ${id}
  virtual_ipaddress {
    fe80::1/64
    2001:db8:${id}::1/64
  }
}
`;
    const { lab, warnings } = importFixture({
      'a.conf': `${instanceConf(1)}${instanceConf(2)}`,
      'b.conf': `${instanceConf(1)}${instanceConf(2)}`,
    });
    expect(warnings.filter((text) => text.includes('instance'))).toEqual([]);
    expect(lab.vrrp.map((v) => [v.members[0]?.device, v.addresses.map((a) => a.address)])).toEqual([
      ['eth1', ['fe80::1', '2001:db8:1::1']],
      ['eth2', ['fe80::1', '2001:db8:2::1']],
    ]);
  });

  it('skips services on loopback addresses (kube-proxy)', () => {
    const { lab, warnings } = importFixture({
      'rules.txt': `-A -t 10.96.0.10:53 -s rr
-a -t 10.96.0.10:53 -r 10.244.0.5:53 -m -w 1
-A -t 127.0.0.1:30080 -s rr
-a -t 127.0.0.1:30080 -r 10.244.1.7:8080 -m -w 1
`,
    });
    expect(lab.services.map((s) => s.vip)).toEqual(['10.96.0.10']);
    expect(warnings.join()).toMatch(/127\.0\.0\.1:30080: rules\.txt:3: .* is a loopback address/);
  });

  it('fails instead of leaving out a director with nothing to import', () => {
    const conf = (id: string) => `vrrp_instance V {
  interface eth0
  ${id}
  virtual_ipaddress { 10.0.0.37/24 }
}
`;
    expect(tryImportFixture({ 'a.conf': conf('virtual_router_id 1'), 'b.conf': conf('') })).toMatch(
      /b\.conf:1:1 instance "V" was not imported: it has no valid virtual_router_id[\s\S]*nothing to import/,
    );
  });

  it('keeps host names that are not valid node names as config-ids', () => {
    const { lab } = importFixture({
      'k.conf': `vrrp_instance V {
  interface eth0
  virtual_router_id 1
  @LB-Prod-EU-West-01 priority 150
  @^LB-Prod-EU-West-01 priority 90
  @LB02 garp_master_refresh 7
  virtual_ipaddress { 10.0.0.37/24 }
}
`,
    });
    expect(lab.vrrp[0]?.members.map((m) => [m.node, m.priority])).toEqual([
      ['lb1', 150],
      ['lb02', 90],
    ]);
    expect(lab.nodes.flatMap((n) => n.configId ?? [])).toEqual(['LB-Prod-EU-West-01', 'LB02']);
  });

  it('keeps director names unique across files and peers', () => {
    const conf = (id: number, extraLines: string) => `vrrp_instance V${id} {
  interface eth0
  virtual_router_id ${id}
  virtual_ipaddress { 10.0.${id}.37/24 }
  ${extraLines}
}
`;
    const directorNames = (files: Readonly<Record<string, string>>) =>
      importFixture(files)
        .lab.nodes.filter((n) => n.kind === 'director')
        .map((n) => n.name);
    const hosts = '@LB-Prod-EU-West-01 priority 150\n  @LB-Prod-EU-West-02 priority 90';
    const otherHosts = hosts.replaceAll('EU', 'US');
    expect(directorNames({ 'a.conf': conf(1, hosts), 'b.conf': conf(2, otherHosts), 'c.conf': conf(3, '') })).toEqual([
      'lb1',
      'lb2',
      'lb3',
      'lb4',
      'lb5',
    ]);
    const copy = conf(1, `@lb2 priority 9\n  ${hosts}`);
    expect(directorNames({ 'a/k.conf': copy, 'b/k.conf': copy })).toEqual(['lb2', 'lb1', 'lb3']);
    expect(importFixture({ 'a/k.conf': copy, 'b/k.conf': copy }).warnings.join()).toMatch(
      /b\/k.conf:1 already configured by an earlier file, so ignored here: lb2 and /,
    );
    expect(directorNames({ 'a.conf': conf(1, ''), 'b.conf': conf(2, '@lb1 priority 9') })).toEqual(['lb2', 'lb1']);
    expect(directorNames({ 'a.conf': conf(1, '@lb2 priority 9\n  unicast_peer { 10.0.1.3 }') })).toEqual([
      'lb2',
      'lb3',
    ]);
  });

  it('ignores nopreempt when the initial state is MASTER', () => {
    const conf = (state: string, priority: number) => `vrrp_instance V {
  interface eth0
  state ${state}
  nopreempt
  virtual_router_id 1
  priority ${priority}
  virtual_ipaddress { 10.0.0.37/24 }
}
`;
    const preempts = (firstState: string) =>
      importFixture({ 'a.conf': conf(firstState, 100), 'b.conf': conf('BACKUP', 90) }).lab.vrrp[0]?.preempt;
    expect([preempts('MASTER'), preempts('BACKUP')]).toEqual([true, false]);
  });

  it('serves the health check port of each real server when their checks differ', () => {
    const { lab } = importFixture({
      'k.conf': `virtual_server 10.0.0.100 80 {
  lb_kind DR
  protocol TCP
  real_server 10.0.0.2 80 {
    HTTP_GET {
      url { path / }
    }
  }
  real_server 10.0.0.3 80 {
    TCP_CHECK {
      connect_port 8443
    }
  }
}
`,
    });
    expect(lab.nodes.filter((n) => n.kind === 'realserver').map((n) => n.serve.map((s) => s.port))).toEqual([
      [],
      [8443],
    ]);
  });
});
