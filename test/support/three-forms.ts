/** Two clusters, each as a lab file, as its own files, and as the commands to type into blank nodes. */
import { join } from 'node:path';
import { stringify } from 'yaml';
import { type Files, writeOwnFiles } from './own-files.ts';

export const CLUSTERS = [
  { kind: 'pair', family: 4 },
  { kind: 'pair', family: 6 },
  { kind: 'ecmp', family: 4 },
  { kind: 'ecmp', family: 6 },
] as const;

export type ClusterChoice = (typeof CLUSTERS)[number];
export type Form = 'declared' | 'files' | 'typed';

const DIRECTORS = { lb1: 11, lb2: 12 };
const SERVERS = { rs1: 21, rs2: 22 };
const PRIORITIES = { lb1: 150, lb2: 100 };

export function describeCluster({ kind, family }: ClusterChoice) {
  const isEcmp = kind === 'ecmp';
  const toAddress = (network: number, host: number) =>
    family === 4 ? `10.${network}.0.${host}` : `fd00:${network}::${host}`;
  const toSubnet = (network: number) => `${toAddress(network, 0)}/${family === 4 ? 24 : 64}`.replace('::0/', '::/');
  const vip = toAddress(isEcmp ? 53 : 51, 100);
  const hostRoute = `${vip}/${family === 4 ? 32 : 128}`;
  const gateway = toAddress(51, 1);
  const routeTo = (via: string) => ({ routes: { [family === 4 ? 'default' : '::/0']: via } });
  const uplink = isEcmp ? routeTo(gateway) : {};

  const renderServer = (host: number) =>
    `  real_server ${toAddress(51, host)} 80 {\n    TCP_CHECK {\n      connect_timeout 1\n    }\n  }\n`;
  const virtualServer = `virtual_server ${vip} 80 {\n  delay_loop 1\n  lb_algo rr\n  lb_kind DR\n  protocol TCP\n${Object.values(SERVERS).map(renderServer).join('')}}\n`;
  const renderInstance = (priority: number) =>
    `vrrp_instance VI {\n  interface eth0\n  virtual_router_id 51\n  priority ${priority}\n  virtual_ipaddress {\n    ${vip}\n  }\n}\n`;
  const renderBgp = (as: number, host: number, peers: readonly string[], peerAs: number, statement: string) =>
    [
      `router bgp ${as}`,
      ` bgp router-id 192.0.2.${host}`,
      ' no bgp ebgp-requires-policy',
      ' no bgp default ipv4-unicast',
      ...peers.flatMap((peer) => [
        ` neighbor ${peer} remote-as ${peerAs}`,
        ` neighbor ${peer} timers 1 3`,
        ` neighbor ${peer} timers connect 1`,
      ]),
      ` address-family ipv${family} unicast`,
      ...peers.map((peer) => `  neighbor ${peer} activate`),
      `  ${statement}`,
      ' exit-address-family',
      '',
    ].join('\n');

  /** The files of each director, by their paths in it. */
  const directorFiles: Record<string, Files> = Object.fromEntries(
    Object.entries(DIRECTORS).map(([name, host]) => [
      name,
      isEcmp
        ? {
            '/etc/keepalived/keepalived.conf': virtualServer,
            '/etc/frr/frr.conf': renderBgp(65001, host, [gateway], 65000, `network ${hostRoute}`),
          }
        : { '/etc/keepalived/keepalived.conf': renderInstance(PRIORITIES[name as 'lb1']) + virtualServer },
    ]),
  );
  const directorAddresses = Object.values(DIRECTORS).map((host) => toAddress(51, host));
  const routerFile = renderBgp(65000, 1, directorAddresses, 65001, 'maximum-paths 8');

  const declarations = {
    services: {
      tcp80: {
        ...{ vip, port: 80, mode: 'dr', scheduler: 'rr', reals: { rs1: 1, rs2: 1 } },
        health: { tcp: '1s', interval: '1s' },
      },
    },
    ...(isEcmp
      ? { bgp: { edge: { on: ['lan'], as: 65001, peer: 65000, hold: '3s', addresses: ['tcp80'] } } }
      : {
          vrrp: {
            VI: {
              on: 'lan',
              id: 51,
              priorities: PRIORITIES,
              addresses: ['tcp80'],
              ...(family === 6 && { version: 3 }),
            },
          },
        }),
  };

  function buildNodes(form: Form) {
    const listDirectorKeys = (name: string) =>
      ({
        declared: { carrier: true },
        files: {
          carrier: true,
          keepalived: `${name}/etc/keepalived/keepalived.conf`,
          ...(isEcmp && { frr: `${name}/etc/frr/frr.conf` }),
        },
        typed: { manual: true, ...(isEcmp && { packages: ['frr'] }) },
      })[form];
    const router = {
      kind: 'switch',
      net: toAddress(52, 1),
      lan: gateway,
      sysctls: { [`net.ipv${family}.fib_multipath_hash_policy`]: 1 },
      ...(form !== 'declared' && { frr: 'router.conf' }),
    };
    const directors = Object.entries(DIRECTORS).map(([name, host]) => [
      name,
      { kind: 'director', lan: toAddress(51, host), ...uplink, ...listDirectorKeys(name) },
    ]);
    const servers = Object.entries(SERVERS).map(([name, host]) => [
      name,
      { kind: 'realserver', lan: toAddress(51, host), ...uplink, ...(form === 'typed' && { manual: true }) },
    ]);
    return {
      client: {
        kind: 'client',
        ...(isEcmp ? { net: toAddress(52, 9), ...routeTo(toAddress(52, 1)) } : { lan: toAddress(51, 9) }),
      },
      ...(isEcmp && { router }),
      ...Object.fromEntries([...directors, ...servers]),
    };
  }

  const addVip = `ip address add ${hostRoute} dev lo`;
  const serverCommands = `sysctl -q net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2
    ${addVip}; hostname > /var/www/html/index.html; systemctl start nginx`;
  const startFrr = `${addVip}; sed -i s/bgpd=no/bgpd=yes/ /etc/frr/daemons; systemctl start frr`;
  const listDirectorCommands = (name: string) => [
    ...Object.entries(directorFiles[name] ?? {}).map(([path, text]) => `cat > ${path} << 'END'\n${text}END`),
    ...(family === 6 ? ['sysctl -q net.ipv6.conf.all.forwarding=1'] : []),
    'systemctl start keepalived',
    ...(isEcmp ? [startFrr] : []),
  ];

  return {
    vip,
    hostRoute,
    directorFiles,
    /** What to type into each blank node. */
    commands: Object.fromEntries([
      ...Object.keys(SERVERS).map((name) => [name, serverCommands]),
      ...Object.keys(DIRECTORS).map((name) => [name, listDirectorCommands(name).join('\n')]),
    ]) as Readonly<Record<string, string>>,
    /** Writes the lab of one form, and returns the path of its lab file. `keys` are further top-level keys. */
    write(folder: string, form: Form, keys: object = {}): string {
      const segments = { lan: toSubnet(51), ...(isEcmp && { net: toSubnet(52) }) };
      const lab = { lab: `${kind}${family}-${form}`, segments, nodes: buildNodes(form) };
      const copies = Object.entries(directorFiles).flatMap(([name, files]) =>
        Object.entries(files).map(([path, text]) => [`${name}${path}`, text]),
      );
      writeOwnFiles(join(folder, form), {
        ...(form === 'files' && Object.fromEntries(copies)),
        'router.conf': routerFile,
        'lab.yaml': stringify(
          { ...lab, ...(form === 'declared' && declarations), ...keys },
          { aliasDuplicateObjects: false },
        ),
      });
      return join(folder, form, 'lab.yaml');
    },
  };
}
