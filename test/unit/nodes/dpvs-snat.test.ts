import { describe, expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import { parseLabSource } from '../../../src/config/source.ts';
import { formatDiagnostic } from '../../../src/core/errors/diagnostic.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import { dpvs } from '../../../src/programs/dpvs/driver.ts';
import { buildDpvsSetupCommands } from '../../../src/programs/dpvs/services.ts';
import { parseIpvsadmTable } from '../../../src/programs/drivers/ipvsadm.ts';
import { ipvs } from '../../../src/programs/ipvs/driver.ts';
import { KEEPALIVED_CONF } from '../../../src/programs/keepalived/conf.ts';
import { declareStepChecks } from '../../../src/verify/steps/plan.ts';
import { collectLabErrors, NO_FILES } from '../../support/lab-fixtures.ts';
import { resolveLab } from '../../support/resolve-lab.ts';

/** A lab whose director, lb, has these SNAT rules. */
function labYaml(rules: string, driver = 'dpvs', extra = ''): string {
  return `lab: x
driver: ${driver}
segments: { lan: [192.168.100.0/24, "fd00:1::/64"], wan: [123.1.2.0/24, "fd00:2::/64"], dmz: 10.0.0.0/24 }
nodes:
  host: { kind: host, lan: [192.168.100.2, "fd00:1::2"] }
  lb: { kind: director, lan: [192.168.100.1, "fd00:1::1"], wan: [123.1.2.3, "fd00:2::3"], dmz: 10.0.0.1 }
  www: { kind: host, wan: [123.1.2.80, "fd00:2::80"], serve: [80/tcp, 80/udp] }
  app: { kind: host, dmz: 10.0.0.80, serve: [80/tcp, 80/udp] }
  mute: { kind: host, wan: [123.1.2.81, "fd00:2::81"] }
snat:
${rules}
${extra}`;
}

function buildSnatLab(rules: string, driver?: string): Lab {
  const source = parseLabSource('lab.yaml', Buffer.from(labYaml(rules, driver)));
  const lab = source.ok ? resolveLab(source.value, NO_FILES) : source;
  if (!lab.ok) throw new Error(lab.error.map(formatDiagnostic).join('\n'));
  return lab.value;
}

const errorsWith = (rules: string, driver?: string, extra?: string) =>
  collectLabErrors(labYaml(rules, driver, extra)).join('\n');
const getLb = (lab: Lab) => getNode(lab, 'lb');
const lbFiles = (lab: Lab) => dpvs.configureDirector(lab, getLb(lab)).files;
const lbConf = (lab: Lab) => String(lbFiles(lab)[KEEPALIVED_CONF]);
const ipvsadmLines = (lab: Lab) =>
  buildDpvsSetupCommands(lab, getLb(lab))
    .map((argv) => argv.join(' '))
    .filter((c) => c.startsWith('ipvsadm'));

const RULE = 'from: 192.168.100.0/24, to: 123.1.2.3, out: wan';
const HEALTH = 'health: { misc: "true", interval: 3s }';

describe('keepalived.conf for SNAT', () => {
  const snat = readLab('labs/snat-keepalived/lab.yaml', {});
  if (!snat.ok) throw new Error('the lab file is invalid');
  const lab = snat.value;

  it('has one match service per protocol, as in the tutorial, and merges duplicate rules', () => {
    const service = (name: string, protocol: string, matchLines: string) => {
      const [rule, suffix] = name.split('-');
      const script = `/lab/scripts/snat.${rule}.${suffix}`;
      return `virtual_server match ${name} {
    delay_loop 3
    protocol ${protocol}
    lb_algo rr
    lb_kind SNAT
    src-range 192.168.100.1-192.168.100.254
${matchLines}    oif dpdk0
    alpha
    omega
    quorum 1
    quorum_up "${script}.up.sh"
    quorum_down "${script}.down.sh"
    real_server 123.1.2.3 0 {
        weight 100
        MISC_CHECK {
            misc_path "${script}.check.sh"
            misc_timeout 10
            retry 0
            delay_before_retry 1
        }
    }
}
`;
    };
    expect(lbConf(lab)).toBe(`global_defs {
    router_id lb
    script_user root
    enable_script_security
}
${service('out1-tcp', 'TCP', '')}${service('out1-udp', 'UDP', '')}${service(
  'pings-icmp',
  'ICMP',
  '    dst-range 203.0.113.1-203.0.113.254\n    iif dpdk1\n',
)}`);
  });

  it("has a script per command, with the rule's address and protocol", () => {
    const scripts = Object.entries(lbFiles(lab)).filter(([path]) => path.startsWith('/lab/scripts/snat.pings'));
    expect(Object.fromEntries(scripts)).toEqual({
      '/lab/scripts/snat.pings.icmp.check.sh': '#!/usr/bin/dash\ntest ! -e /run/aside\n',
      '/lab/scripts/snat.pings.icmp.up.sh':
        '#!/usr/bin/dash\ndpip addr add 123.1.2.3/24 dev dpdk0 sapool; echo up icmp >> /run/quorum\n',
      '/lab/scripts/snat.pings.icmp.down.sh':
        '#!/usr/bin/dash\ndpip addr del 123.1.2.3/24 dev dpdk0; echo down icmp >> /run/quorum\n',
    });
  });

  it('is loaded by keepalived, on a director without kernel addresses', () => {
    const part = dpvs.configureDirector(lab, getLb(lab));
    expect(part.programs['keepalived']?.ready).toEqual(['/run/keepalived.pid', '/run/checkers.pid']);
    expect(dpvs.getKernelScope(lab, getLb(lab))).toMatchObject({ addresses: false });
    expect(ipvsadmLines(lab)).toEqual([]);
  });

  it('omits keywords that the lab file does not set', () => {
    const conf = lbConf(
      buildSnatLab(`  o: { ${RULE}, protocols: [tcp], health: { misc: "true", interval: 1s, inhibit: true } }`),
    );
    expect(conf).not.toMatch(/alpha|omega|quorum|dst-range|iif/);
    expect(conf).toContain('        weight 100\n        inhibit_on_failure\n        MISC_CHECK {\n');
    expect(conf).toContain('            misc_timeout 3\n            retry 1\n            delay_before_retry 1\n');
  });
});

describe('DPVS SNAT rule', () => {
  it('uses ipvsadm when it has no health check, including ingress and destination matches', () => {
    expect(
      ipvsadmLines(buildSnatLab(`  o: { ${RULE}, protocols: [udp], in: lan, destination: 123.1.2.0/24 }`)),
    ).toEqual([
      'ipvsadm -A -s rr -H proto=udp,src-range=192.168.100.1-192.168.100.254,dst-range=123.1.2.1-123.1.2.254,iif=dpdk0,oif=dpdk1',
      'ipvsadm -a -H proto=udp,src-range=192.168.100.1-192.168.100.254,dst-range=123.1.2.1-123.1.2.254,iif=dpdk0,oif=dpdk1 -r 123.1.2.3:0 -w 100 -J',
    ]);
  });
  it('uses ICMPv6 and a bracketed address for IPv6', () => {
    const lab = buildSnatLab('  o: { from: "fd00:1::/64", to: "fd00:2::3", out: wan, protocols: [icmp] }');
    expect(ipvsadmLines(lab)).toEqual([
      'ipvsadm -A -s rr -H proto=icmpv6,src-range=fd00:1::1-fd00:1::ffff:ffff:ffff:fffe,oif=dpdk1',
      'ipvsadm -a -H proto=icmpv6,src-range=fd00:1::1-fd00:1::ffff:ffff:ffff:fffe,oif=dpdk1 -r [fd00:2::3]:0 -w 100 -J',
    ]);
  });
  it('matches the table printed by ipvsadm', () => {
    const lab = buildSnatLab(
      `  o: { ${RULE}, protocols: [icmp, tcp], in: lan, destination: 10.0.0.0/24, outside: app }`,
    );
    const [rule] = lab.snat;
    const { services } = parseIpvsadmTable(`IP Virtual Server version 1.10.2 (size=0)
MATCH icmp,from=192.168.100.1-192.168.100.254:0-0,to=10.0.0.1-10.0.0.254:0-0,iif=dpdk0,oif=dpdk1 rr
  -> 123.1.2.3:0                  SNAT    100    0          2
MATCH tcp,from=192.168.100.1-192.168.100.254:0-0,to=10.0.0.1-10.0.0.254:0-0,iif=dpdk0,oif=dpdk1 rr
  -> 123.1.2.3:0                  SNAT    100    0          0
`);
    expect(rule && dpvs.getExpectedSnatEntries(getLb(lab), rule)).toEqual(
      services.map(({ address, scheduler, realServers }) => ({
        address,
        scheduler,
        realServers: realServers.map((r) => ({
          address: r.address,
          port: r.port,
          forward: r.forward,
          weight: r.weight,
        })),
      })),
    );
  });
  it('has table checks with DPVS but not with kernel LVS', () => {
    const ids = (lab: Lab) => lab.scenario.flatMap((step) => declareStepChecks(lab, step)).map((p) => p.id);
    expect(ids(buildSnatLab(`  o: { ${RULE} }`))).toEqual(expect.arrayContaining(['table.snat', 'table.services']));
    expect(ids(buildSnatLab(`  o: { ${RULE} }`, 'ipvs')).filter((id) => id.startsWith('table'))).toEqual([]);
  });
  it('uses tc with kernel LVS, including ingress and destination matches', () => {
    const lab = buildSnatLab(`  o: { ${RULE}, protocols: [tcp], in: lan, destination: 123.1.2.0/24 }`, 'ipvs');
    const { tc } = ipvs.configureDirector(lab, getLb(lab));
    expect(tc).toContain(
      'filter add dev eth1 egress prio 3 protocol ip flower indev eth0 src_ip 192.168.100.0/24 dst_ip 123.1.2.0/24 ip_proto tcp ct_state -trk action ct commit nat src addr 123.1.2.3 pipe action ok',
    );
    expect(tc).toContain(
      'filter add dev eth1 ingress prio 3 protocol ip flower dst_ip 123.1.2.3 src_ip 123.1.2.0/24 ip_proto tcp ct_state -trk action ct nat pipe action ok',
    );
  });
});

describe('SNAT rule validation', () => {
  it.each<[string, string, RegExp]>([
    [
      'a TCP health check',
      `  o: { ${RULE}, health: { tcp: 3s, interval: 3s } }`,
      /snat\.o\.health" is missing "misc".*SNAT has no port/,
    ],
    [
      'a quorum without a check',
      `  o: { ${RULE}, quorum: { weight: 1 } }`,
      /without a health check no address is ever removed/,
    ],
    [
      'alpha without a check',
      `  o: { ${RULE}, alpha: true }`,
      /alpha keeps each address down until its first health check, but none is configured/,
    ],
    [
      'omega without a command',
      `  o: { ${RULE}, ${HEALTH}, omega: true }`,
      /runs the quorum-down command when keepalived stops/,
    ],
    [
      'an unreachable quorum',
      `  o: { ${RULE}, ${HEALTH}, quorum: { weight: 101 } }`,
      /add up to 100, so this quorum can never be/,
    ],
    ['an unknown ingress segment', `  o: { ${RULE}, in: net }`, /director "lb" has no segment or device "net"/],
    ['the same segment for ingress and egress', `  o: { ${RULE}, in: wan }`, /"wan" is the outgoing link/],
    ['a network with host bits', `  o: { ${RULE}, destination: 123.1.2.9/24 }`, /the network is 123\.1\.2\.0\/24/],
    [
      'a network of another family',
      `  o: { ${RULE}, destination: "fd00:2::/64", outside: www }`,
      /in different address families/,
    ],
    [
      'a destination network without a server',
      `  o: { ${RULE}, destination: 8.8.8.0/24 }`,
      /no outside node in 8\.8\.8\.0\/24 serves/,
    ],
    [
      'an outside node that serves nothing',
      `  o: { ${RULE}, outside: mute }`,
      /"mute" serves no tcp port.*add 80\/tcp to its serve/,
    ],
    [
      'an outside node that is not in the destination network',
      `  o: { ${RULE}, destination: 123.1.2.0/24, outside: app }`,
      /packets to "app" are not translated/,
    ],
    [
      'conflicting rules for the same packets',
      `  o: { ${RULE}, ${HEALTH} }\n  p: { ${RULE} }`,
      /rule "o" matches the same packets/,
    ],
  ])('rejects %s', (_what, rules, message) => expect(errorsWith(rules)).toMatch(message));

  it('accepts identical rules and rules for different packets', () => {
    expect(errorsWith(`  o: { ${RULE}, ${HEALTH} }\n  p: { ${RULE}, ${HEALTH} }`)).toBe('');
    expect(errorsWith(`  o: { ${RULE}, ${HEALTH} }\n  p: { ${RULE}, destination: 123.1.2.0/24 }`)).toBe('');
    expect(errorsWith(`  o: { ${RULE}, protocols: [tcp], ${HEALTH} }\n  p: { ${RULE}, protocols: [udp] }`)).toBe('');
  });

  it('rejects a health check with kernel LVS and points to it', () =>
    expect(errorsWith(`  o: { ${RULE},\n    ${HEALTH} }`, 'ipvs')).toMatch(
      /lab\.yaml:12:5 with kernel LVS, SNAT is done by traffic control, so keepalived has no service to check/,
    ));
});
