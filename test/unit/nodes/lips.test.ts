import { describe, expect, it } from 'vitest';
import { parseLabSource } from '../../../src/config/source.ts';
import { formatDiagnostic } from '../../../src/core/errors/diagnostic.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import { dpvs } from '../../../src/programs/dpvs/driver.ts';
import { buildDpvsSetupCommands } from '../../../src/programs/dpvs/services.ts';
import { ipvs } from '../../../src/programs/ipvs/driver.ts';
import { KEEPALIVED_CONF } from '../../../src/programs/keepalived/conf.ts';
import { declareStepChecks } from '../../../src/verify/steps/plan.ts';
import { collectLabErrors, NO_FILES } from '../../support/lab-fixtures.ts';
import { resolveLab } from '../../support/resolve-lab.ts';

const FNAT = 'port: 80, mode: fnat, health: { tcp: 3s, interval: 3s }';

/** Builds a lab with the given services and two directors, each with LIPs on two segments. */
function labYaml(services: string, driver = 'dpvs'): string {
  return `lab: x
driver: ${driver}
segments: { wan: [10.0.0.0/16, "2001::/64"], lan: 192.168.100.0/24, dmz: 192.168.200.0/24, far: 172.16.0.0/24 }
nodes:
  c: { kind: client, wan: [10.0.0.48, "2001::48"] }
  lb1: { kind: director, wan: [10.0.0.1, "2001::1"], lan: 192.168.100.1, dmz: 192.168.200.1, lips: [192.168.100.201, 192.168.100.202, 192.168.200.201], routes: { 172.16.0.0/24: 192.168.200.9 } }
  lb2: { kind: director, wan: [10.0.0.2, "2001::3"], lan: 192.168.100.10, dmz: 192.168.200.10, lips: [192.168.100.203, 192.168.100.204, 192.168.200.203], routes: { 172.16.0.0/24: 192.168.200.9 } }
  sw: { kind: switch, dmz: 192.168.200.9, far: 172.16.0.9 }
  rs1: { kind: realserver, lan: 192.168.100.11 }
  rs2: { kind: realserver, lan: 192.168.100.12 }
  rs3: { kind: realserver, dmz: 192.168.200.13 }
  rs4: { kind: realserver, far: 172.16.0.14 }
services:
${services}
vrrp: { V: { on: wan, id: 1, priorities: { lb1: 9, lb2: 8 }, addresses: [NAMES] } }
`.replace('NAMES', [...services.matchAll(/^ {2}(\w+):/gm)].map((m) => m[1]).join(', '));
}

function labWithServices(services: string, driver?: string): Lab {
  const source = parseLabSource('lab.yaml', Buffer.from(labYaml(services, driver)));
  const lab = source.ok ? resolveLab(source.value, NO_FILES) : source;
  if (!lab.ok) throw new Error(lab.error.map(formatDiagnostic).join('\n'));
  return lab.value;
}

/** Returns the LIP groups in a director's keepalived.conf and the group that each service uses. */
function summarizeLipGroups(lab: Lab, node: string): string {
  const conf = String(dpvs.configureDirector(lab, getNode(lab, node)).files[KEEPALIVED_CONF]);
  const groups = conf.match(/^local_address_group [^}]*}\n/gm)?.join('') ?? '';
  const references = [...conf.matchAll(/^virtual_server group (\S+) {[^}]*?laddr_group_name (\S+)/gm)];
  return `${groups}${references.map(([, service, group]) => `${service} ${group}\n`).join('')}`;
}

const validateServices = (services: string, driver?: string) => collectLabErrors(labYaml(services, driver)).join('\n');

describe('a service with explicit LIPs', () => {
  const lab =
    labWithServices(`  web: { vip: 10.0.0.100, ${FNAT}, reals: { rs1: 1 }, lips: [192.168.100.201, 192.168.100.203] }
  app: { vip: 10.0.0.101, ${FNAT}, reals: { rs1: 1 }, lips: [192.168.100.202, 192.168.100.204] }
  dmz: { vip: 10.0.0.102, ${FNAT}, reals: { rs3: 1 } }`);

  it('gets a separate group in the DPVS keepalived.conf, with the LIPs of that director', () => {
    expect(summarizeLipGroups(lab, 'lb1')).toBe(`local_address_group laddr_g1 {
    192.168.100.201 dpdk1
}
local_address_group laddr_g2 {
    192.168.100.202 dpdk1
}
local_address_group laddr_g3 {
    192.168.200.201 dpdk2
}
10.0.0.100-80 laddr_g1
10.0.0.101-80 laddr_g2
10.0.0.102-80 laddr_g3
`);
    expect(summarizeLipGroups(lab, 'lb2')).toContain('laddr_g2 {\n    192.168.100.204 dpdk1\n}\n');
  });

  it('is expected to use only those LIPs, in captures and at the real servers', () => {
    const expectations = lab.scenario
      .flatMap((step) => declareStepChecks(lab, step))
      .filter((p) => p.subject === 'web');
    expect(expectations.find((p) => p.id === 'fnat.lip')?.expected).toMatch(
      /: 192\.168\.100\.201 on lb1, 192\.168\.100\.203 on lb2$/,
    );
    expect(expectations.map((p) => p.expected)).toContainEqual(
      expect.stringMatching(/coming from one of the service's LIPs \(192\.168\.100\.201 or 192\.168\.100\.203\)/),
    );
  });

  it('also works with ipvsadm, and with kernel LVS unless it shares a real server port', () => {
    const services = (realServerYaml: string) =>
      `  web: { vip: 10.0.0.100, port: 80, mode: fnat, reals: { rs1: 1 }, lips: [192.168.100.201, 192.168.100.203] }
  app: { vip: 10.0.0.100, port: 81, mode: fnat, reals: { rs1: ${realServerYaml} }, lips: [192.168.100.202, 192.168.100.204] }
  dmz: { vip: 10.0.0.102, port: 80, mode: fnat, reals: { rs3: 1 } }`;
    const singleDirectorYaml = labYaml(services('1'))
      .replace(/ {2}lb2: .*\n/, '')
      .replace(/vrrp: .*\n/, '')
      .replaceAll(/, 192\.168\.100\.20[34]\]/g, ']');
    const source = parseLabSource('lab.yaml', Buffer.from(singleDirectorYaml));
    const singleDirector = source.ok ? resolveLab(source.value, NO_FILES) : source;
    if (!singleDirector.ok) throw new Error(singleDirector.error.map(formatDiagnostic).join('\n'));
    const commands = buildDpvsSetupCommands(singleDirector.value, getNode(singleDirector.value, 'lb1')).map((c) =>
      c.join(' '),
    );
    expect(commands.filter((c) => c.includes('--add-laddr'))).toEqual([
      'ipvsadm --add-laddr -z 192.168.100.201 -t 10.0.0.100:80 -F dpdk1',
      'ipvsadm --add-laddr -z 192.168.100.202 -t 10.0.0.100:81 -F dpdk1',
      'ipvsadm --add-laddr -z 192.168.200.201 -t 10.0.0.102:80 -F dpdk2',
    ]);
    const ipvsLab = labWithServices(services('1'), 'ipvs');
    const tc = ipvs
      .configureDirector(ipvsLab, getNode(ipvsLab, 'lb1'))
      .tc.filter((line) => line.includes('commit nat'));
    expect(tc.map((line) => /dst_port (\d+).* addr (\S+)/.exec(line)?.slice(1))).toEqual([
      ['80', '192.168.100.201'],
      ['81', '192.168.100.202'],
      ['80', '192.168.200.201'],
    ]);
    expect(validateServices(services('{ weight: 1, port: 80 }'), 'ipvs')).toMatch(
      /service "app" also forwards to rs1 port 80, from 192\.168\.100\.202, 192\.168\.100\.204, so the director cannot determine which LIP/,
    );
  });
});

describe('a service without explicit LIPs', () => {
  it('shares a group with the services on the same segments', () =>
    expect(
      summarizeLipGroups(
        labWithServices(`  web: { vip: 10.0.0.100, ${FNAT}, reals: { rs1: 1 } }
  app: { vip: 10.0.0.101, ${FNAT}, reals: { rs2: 1 } }
  dmz: { vip: 10.0.0.102, ${FNAT}, reals: { rs3: 1 } }
  far: { vip: 10.0.0.103, ${FNAT}, reals: { rs4: 1 } }
  mix: { vip: 10.0.0.104, ${FNAT}, reals: { rs1: 1, rs3: 1 } }`),
        'lb1',
      ),
    ).toBe(`local_address_group laddr_g1 {
    192.168.100.201 dpdk1
    192.168.100.202 dpdk1
}
local_address_group laddr_g2 {
    192.168.200.201 dpdk2
}
local_address_group laddr_g3 {
    192.168.100.201 dpdk1
    192.168.100.202 dpdk1
    192.168.200.201 dpdk2
}
10.0.0.100-80 laddr_g1
10.0.0.101-80 laddr_g1
10.0.0.102-80 laddr_g2
10.0.0.103-80 laddr_g2
10.0.0.104-80 laddr_g3
`));
});

describe('service LIP validation', () => {
  const validateLips = (lips: string, serviceKeys = `${FNAT}, reals: { rs1: 1 }`) =>
    validateServices(
      `  web: { vip: 10.0.0.100, ${serviceKeys}, lips: ${lips} }\n  all: { vip: 10.0.0.101, ${FNAT}, reals: { rs1: 1 } }`,
    );
  it.each<[string, string, RegExp]>([
    [
      'a LIP that no director has',
      '[192.168.100.99]',
      /192\.168\.100\.99 is not a LIP of any director; the LIPs are 192\.168\.100\.201,/,
    ],
    [
      'a LIP of the wrong family',
      '["2001::200"]',
      /2001::200 does not match the real servers' address family \(IPv4\)/,
    ],
    [
      'LIPs that cover only one director',
      '[192.168.100.201]',
      /director "lb2" has none of these LIPs; list at least one LIP of each director/,
    ],
    ['an empty list', '[]', /expected at least one LIP/],
    ['an invalid address', '[lb1]', /expected an address such as/],
  ])('rejects %s', (_label, lips, expected) => expect(validateLips(lips)).toMatch(expected));
  it('rejects LIPs in a mode that does not use them', () =>
    expect(validateLips('[192.168.100.201]', 'port: 80, mode: dr, reals: { rs1: 1 }')).toMatch(
      /dr does not use LIPs; only fnat does/,
    ));
  it('reports a LIP that no service uses', () =>
    expect(
      validateServices(
        `  web: { vip: 10.0.0.100, ${FNAT}, reals: { rs1: 1 }, lips: [192.168.100.201, 192.168.100.203] }`,
      ),
    ).toMatch(/every service lists other LIPs, so LIP 192\.168\.100\.202 is never used/));
});
