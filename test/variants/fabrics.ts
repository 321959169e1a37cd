/** Directors behind several tiers of switches. */

import { expect } from 'vitest';
import { renderFabricTemplate } from '../../src/config/fabric-template.ts';
import { DEFAULT_TEMPLATE, type LabTemplate } from '../../src/config/template.ts';
import { FABRIC_VIP, type FabricEdit, ONE_SPINE, renderFabric, TWO_SPINES } from '../support/fabrics.ts';
import { type Files, writeOwnFiles } from '../support/own-files.ts';
import type { Variant, WarningSite } from '../support/variant.ts';
import { type WarningRole, withWarningRole } from '../support/warning-pairs.ts';

interface Case extends WarningRole {
  readonly title: string;
  readonly files: Files;
  /** A pattern for the steps to run after the contract. */
  readonly faults?: string;
  readonly code: number;
  readonly output: RegExp;
}

function generate(options: Partial<LabTemplate>, omitted = ''): Files {
  const template = { ...DEFAULT_TEMPLATE, name: 'fabric', mode: 'tun', health: false, ...options } as const;
  return { 'lab.yaml': renderFabricTemplate(template, '2x2').replace(omitted, '') };
}

const LOST_SPINE = {
  faults: 'when spine1 is killed',
  code: 0,
  output: /^passed failover.nexthops .*via spine2 → leaf2 to lb1, lb2/m,
};

const HASTY_DRAIN = {
  command: `ip route add blackhole 10.21.0.48; sleep 2; ip address del ${FABRIC_VIP}/32 dev lo`,
  undo: `ip route del 10.21.0.48; ip address add ${FABRIC_VIP}/32 dev lo`,
};

const AGGREGATES = ['l1.conf', 'l2.conf'].map(
  (file): FabricEdit => [file, /$/, 'aggregate-address 198.51.100.0/24 summary-only\n'],
);

const CONFIGURE_BGP = "vtysh -c configure -c 'router bgp' -c 'address-family ipv4 unicast'";
const WITHDRAWING_DRAIN = {
  command: `${CONFIGURE_BGP} -c 'no network ${FABRIC_VIP}/32'`,
  undo: `${CONFIGURE_BGP} -c 'network ${FABRIC_VIP}/32'`,
};

const PREMATURE_LINK: WarningSite = { warning: 'premature-link', step: 'edge-l2 is cut', check: 'heal.outage' };
const IGNORED_DRAIN: WarningSite = { warning: 'ignored-drain', step: 'lb1 is drained', check: 'failover.nexthops' };

function announceBandwidth(mbps: number, index: number): FabricEdit {
  return [
    `lb${index + 1}.conf`,
    /$/,
    `neighbor eth0 route-map OUT out\nroute-map OUT permit 10\nset extcommunity bandwidth ${mbps}\n`,
  ];
}

const CASES: readonly Case[] = [
  { title: 'generated iBGP', files: generate({ ha: 'bgp' }, 'peer: 65100, '), ...LOST_SPINE },
  { title: 'generated eBGP over IPv6', files: generate({ ha: 'bgp', family: '6' }), ...LOST_SPINE },
  { title: 'generated OSPF', files: generate({ ha: 'ospf', mode: 'fnat' }), ...LOST_SPINE },
  { title: 'generated OSPFv3', files: generate({ ha: 'ospf', family: '6' }), ...LOST_SPINE },
  {
    title: 'OSPF with the addresses in its files',
    files: renderFabric('ospf', TWO_SPINES),
    faults: 'when l1 is killed|s1-l2 is cut',
    code: 0,
    output: /^passed ospf.nexthops .*via s1 or s2 → l1 or l2 to lb1, lb2/m,
  },
  {
    title: 'iBGP between loopback addresses',
    files: renderFabric('ibgp', ONE_SPINE),
    faults: 'when lb1 is killed|when l2 is killed',
    code: 0,
    output: /^passed bgp.nexthops .*via l1 or l2 to lb1, lb2/m,
  },
  {
    title: 'a distant director takes over',
    files: renderFabric('unnumbered', 'edge-lb1 edge-l2 l2-lb2'),
    faults: 'when lb1 is killed',
    code: 0,
    output: /^passed failover.nexthops .*via l2 to lb2/m,
  },
  {
    title: 'zebra uses a restored link before its session is up',
    files: renderFabric('unnumbered', ONE_SPINE),
    faults: 'edge-l2 is cut',
    code: 0,
    output: /^warning heal.outage .*FRR can use a link that returns/m,
    warns: PREMATURE_LINK,
  },
  {
    title: 'a leaf with a second uplink keeps its routes',
    files: renderFabric('unnumbered', `${ONE_SPINE} l1-l2`),
    faults: 'edge-l2 is cut',
    code: 0,
    output: /^passed heal.outage /m,
    cures: PREMATURE_LINK,
  },
  {
    title: 'a spine lacks multipath-relax',
    files: renderFabric('unnumbered', ONE_SPINE, ['edge.conf', /bgp bestpath.*/, '']),
    code: 1,
    output: /^failed bgp.nexthops .*via l\d to lb\d; lb\d is reached only from l\d$/m,
  },
  {
    title: 'a leaf has no policy',
    files: renderFabric('unnumbered', ONE_SPINE, ['l2.conf', /timers bgp.*/, '$&\nbgp ebgp-requires-policy']),
    code: 1,
    output: /^failed bgp.nexthops .*no router sends it to lb2; bgpd on l2 discards updates/m,
  },
  {
    title: 'a spare link has the wrong AS',
    files: renderFabric('unnumbered', TWO_SPINES, ['l2.conf', /(eth1 interface remote-as) external/, '$1 1']),
    code: 1,
    output: /^failed bgp.nexthops .*BGP between s2 and l2 on s2-l2 is down/m,
  },
  {
    title: 'one end of a spare link is passive',
    files: renderFabric('ospf', TWO_SPINES, ['l2.conf', /interface eth1/, '$&\nip ospf passive']),
    code: 1,
    output: /^failed ospf.nexthops .*OSPF between s2 and l2 on s2-l2 is down/m,
  },
  {
    title: 'only the leaves weigh their next hops',
    files: renderFabric(
      'unnumbered',
      `${ONE_SPINE} l1-lb3`,
      ['edge.conf', /timers bgp.*/, '$&\nbgp bestpath bandwidth ignore'],
      ...[10_000, 1000, 25_000].map(announceBandwidth),
    ),
    code: 1,
    output: /^failed bgp.nexthops .*lb2 \(50%\).*not every tier weighs/m,
  },
  {
    title: 'a drain stops serving before it withdraws',
    files: renderFabric('unnumbered', ONE_SPINE, [
      'lab.yaml',
      /frr: lb1.conf/,
      `$&, drain: ${JSON.stringify(HASTY_DRAIN)}`,
    ]),
    faults: 'lb1 is drained',
    code: 1,
    output: /^failed fault.outage .*outage [12]\./m,
  },
  {
    title: 'aggregates hide a graceful shutdown',
    files: renderFabric('unnumbered', ONE_SPINE, ...AGGREGATES),
    faults: 'lb1 is drained',
    code: 0,
    output: /^warning failover.nexthops .*the routers ignore lvslab's drain/m,
    warns: IGNORED_DRAIN,
  },
  {
    title: 'a drain that withdraws the VIP ends an aggregate',
    files: renderFabric('unnumbered', ONE_SPINE, ...AGGREGATES, [
      'lab.yaml',
      /frr: lb1.conf/,
      `$&, drain: ${JSON.stringify(WITHDRAWING_DRAIN)}`,
    ]),
    faults: 'lb1 is drained',
    code: 0,
    output: /^passed failover.nexthops /m,
    cures: IGNORED_DRAIN,
  },
  {
    title: 'directors prepend on their second uplinks',
    files: renderFabric(
      'unnumbered',
      `${ONE_SPINE} l2-lb1 l1-lb2`,
      ...['lb1.conf', 'lb2.conf'].map(
        (file): FabricEdit => [
          file,
          /$/,
          'neighbor eth1 route-map SPARE out\nroute-map SPARE permit 10\nset as-path prepend 64999\n',
        ],
      ),
    ),
    faults: 'when lb1 is killed|l1-lb1 is cut',
    code: 0,
    output: /^passed bgp.nexthops .*to lb1, lb2$/m,
  },
  {
    title: 'the second spine passes no routes',
    files: renderFabric('unnumbered', TWO_SPINES, ['s2.conf', /timers bgp.*/, '$&\nbgp ebgp-requires-policy']),
    faults: 'when s1 is killed',
    code: 1,
    output: /^failed failover.nexthops .*to no director/m,
  },
  {
    title: 'a leaf announces the VIP without its director',
    files: renderFabric(
      'unnumbered',
      ONE_SPINE,
      ...['l1', 'l2'].map(
        (leaf) =>
          [`${leaf}.conf`, /address-family.*/, `no bgp network import-check\n$&\nnetwork ${FABRIC_VIP}/24`] as const,
      ),
      [
        'edge.conf',
        /$/,
        'neighbor eth0 prefix-list SHORT in\nneighbor eth1 prefix-list SHORT in\nip prefix-list SHORT permit 0.0.0.0/0 le 24\n',
      ],
    ),
    faults: 'when lb1 is killed',
    code: 1,
    output: /^failed failover.nexthops .*l1 has no route/m,
  },
];

function toVariant({ title, files, faults, ...expected }: Case): Variant {
  const variant: Variant = {
    title,

    write(folder) {
      writeOwnFiles(folder, files);
      return ['./lab.yaml', '--bail', '--grep', faults ? `correctly|${faults}` : 'correctly'];
    },
    verify({ code, output }) {
      expect(output).toMatch(expected.output);
      expect(code, output).toBe(expected.code);
    },
  };
  return withWarningRole(variant, expected);
}

export const FABRIC_VARIANTS = CASES.map(toVariant);
