import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { listHostFolders } from '../../../src/config/hosts/folder.ts';
import { importLab } from '../../../src/config/import/render-lab.ts';
import { readLab } from '../../../src/config/read.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import type { Suspect } from '../../../src/verify/diagnosis/causes.ts';
import { listNodeSuspects } from '../../../src/verify/diagnosis/node-settings.ts';
import type { NodeSnapshot } from '../../../src/verify/diagnosis/node-snapshot.ts';
import { explainMissingRoute } from '../../../src/verify/diagnosis/questions.ts';
import { findSourceLine } from '../../../src/verify/diagnosis/rank-lines.ts';
import { DR_HOSTS, type Files, formatInterface, NAT_HOSTS, writeFiles } from '../../support/host-folders.ts';

function load(files: Files): Lab {
  const folder = writeFiles(mkdtempSync(join(tmpdir(), 'hosts-')), files);
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const hosts = listHostFolders(folder, { allowOutside: false });
  const imported = importLab({ files: hosts, hasHostFolders: true, lab: 'hosts', folder, allowOutside: false });
  if (!imported.ok) throw new Error(imported.error[0]?.message);
  writeFileSync(join(folder, 'lab.yaml'), imported.value.yaml);
  const lab = readLab(join(folder, 'lab.yaml'));
  if (!lab.ok) throw new Error(lab.error[0]?.message);
  return lab.value;
}

function cite(lab: Lab, suspect: Suspect): string | undefined {
  return findSourceLine(lab, suspect)?.replace(/^\S*\/hosts-\w+\//, '');
}

/** Cites the line of the setting that is suspected with this text, if a node's kernel has this state. */
function citeState(files: Files, node: string, state: Partial<NodeSnapshot['output']>, text: string) {
  const lab = load(files);
  const output = new Proxy(state, { get: (target, key) => Reflect.get(target, key) ?? '' });
  const suspects = listNodeSuspects(lab, { node, differences: [], output } as unknown as NodeSnapshot);
  return cite(lab, suspects.find((one) => one.text.includes(text)) ?? expect.fail(`no suspect has "${text}"`));
}

it.each([
  ['etc/network/interfaces.d/vip', formatInterface('lo:0', '10.7.0.110/32', 'broadcast 10.7.0.110'), 3],
  ['etc/network/interfaces.d/vip', 'iface lo inet loopback\n up ip addr add 10.7.0.110 dev lo\n', 2],
  ['etc/sysconfig/network-scripts/ifcfg-lo:0', 'DEVICE=lo:0\nIPADDR=10.7.0.110\nBROADCAST=10.7.0.110\nPREFIX=32\n', 2],
  ['etc/netplan/lo.yaml', 'network:\n  ethernets:\n    lo:\n      addresses:\n        - 10.7.0.110/32\n', 5],
  ['etc/rc.local', '#!/bin/sh\nip addr add 10.7.0.110/32 dev lo\nroute add -host 10.7.0.110 dev lo\n', 2],
  ['etc/rc.local', '#!/bin/sh\nVIP=10.7.0.110\nifconfig lo:0 $VIP netmask 255.255.255.255\n', 2],
])('cites a mistyped VIP in %s', (path, text, line) => {
  const files = { ...DR_HOSTS, 'web1/etc/network/interfaces.d/vip': undefined, [`web1/${path}`]: text };
  const state = { addresses: '1: lo    inet 10.7.0.110/32' };
  expect(citeState(files, 'web1', state, 'missing VIP')).toContain(`web1/${path}:${line}  `);
});

it('cites the unit that passes a mistyped VIP to a script', () => {
  const path = 'web2/etc/systemd/system/vip.service';
  const files = { ...DR_HOSTS, [path]: DR_HOSTS[path]?.replace('.100', '.110') };
  expect(citeState(files, 'web2', { addresses: '1: lo    inet 10.7.0.110/32' }, 'missing VIP')).toBe(
    `${path}:3  ExecStart=/usr/local/sbin/vip 10.7.0.110`,
  );
});

it.each([
  [
    'etc/systemd/system/vip.service',
    DR_HOSTS['web2/etc/systemd/system/vip.service']?.replace('.100', '.100 -P swordfish'),
  ],
  ['etc/rc.local', '#!/bin/sh\nregister -P swordfish && ip addr add 10.7.0.100/32 dev lo\n'],
  ['etc/rc.local', '#!/bin/sh\ncurl https://dyn.example.net/update/code=swordfish\n'],
])('keeps no argument of another program in %s', (path, text) => {
  const { assignments } = load({ ...DR_HOSTS, [`web2/${path}`]: text }).sourceMap ?? {};
  expect(JSON.stringify(assignments)).not.toContain('swordfish');
});

it('cites the line that puts a VIP on a link, and not the one for lo', () => {
  const files = { ...DR_HOSTS, 'web1/etc/rc.local': '#!/bin/sh\nip addr add 10.7.0.100/32 dev ens4\n' };
  const state = { addresses: '1: lo    inet 10.7.0.100/32\n2: ens4    inet 10.7.0.100/32' };
  expect(citeState(files, 'web1', state, 'instead of only on lo')).toContain('web1/etc/rc.local:2  ');
});

const formatWrite = (value: number) => `echo "${value}" > /proc/sys/net/ipv4/conf/all/arp_ignore`;

it.each([
  ['etc/sysctl.d/lvs.conf', 'net.ipv4.conf.all.arp_ignore = 0\nnet.ipv4.conf.eth0.arp_ignore = 0\n', 1],
  ['etc/sysctl.d/z.conf', '# Later files win.\nnet/ipv4/conf/all/arp_ignore=0\n', 2],
  ['etc/rc.local', '#!/bin/sh\nsysctl -w net.ipv4.conf.all.arp_ignore=0\n', 2],
  ['etc/rc.local', `#!/bin/sh\ncase $1 in\n*) ${formatWrite(0)};;\nstop)\n${formatWrite(0)}\n;;\nesac\n`, 3],
  ['etc/rc.local', `#!/bin/sh\nstop() {\n${formatWrite(0)}\n}\n${formatWrite(0)}\n`, 5],
  ['etc/rc.local', `#!/bin/sh\nstop() {\n${formatWrite(0)}\n}\nexit\n${formatWrite(1)}\n`, undefined],
  ['etc/sysctl.d/lvs.conf', '# net.ipv4.conf.all.arp_ignore = 0\nnet.ipv4.conf.eth0.arp_ignore = 1\n', undefined],
])('cites only the line of %s that has given a sysctl its value (%#)', (path, text, line) => {
  const files = { ...DR_HOSTS, [`web1/${path}`]: text };
  const source = citeState(files, 'web1', { sysctls: 'net.ipv4.conf.all.arp_ignore = 0' }, 'arp_ignore');
  expect(source?.split('  ')[0]).toBe(line && `web1/${path}:${line}`);
});

it('cites the line that turns forwarding off on a director', () => {
  const files = { ...NAT_HOSTS, 'lb/etc/sysctl.conf': 'net.ipv4.ip_forward = 1\nnet.ipv4.ip_forward = 0\n' };
  const source = citeState(files, 'lb', { sysctls: 'net.ipv4.ip_forward = 0' }, 'ip_forward');
  expect(source).toBe('lb/etc/sysctl.conf:2  net.ipv4.ip_forward = 0');
});

it.each([
  [
    'etc/network/interfaces',
    formatInterface('eth0', '10.7.1.22/24', 'dns-nameservers 10.7.1.9', 'gateway 10.7.1.9'),
    5,
  ],
  ['etc/sysconfig/network-scripts/ifcfg-eth0', 'IPADDR=10.7.1.22\nPREFIX=24\nGATEWAY=10.7.1.9\nDNS1=10.7.1.9\n', 3],
  ['etc/NetworkManager/system-connections/a.nmconnection', '[ipv4]\naddress1=10.7.1.22/24,10.7.1.9\n', 2],
  ['etc/rc.local', '#!/bin/sh\nROUTER=10.7.1.9\nip route add default via $ROUTER\n', 2],
  ['etc/rc.local', '#!/bin/sh\nip route add default via 10.7.1.9\nip route add 10.9.0.0/16 via 10.7.1.9\n', undefined],
])('cites the only line of %s that has a gateway', (path, text, line) => {
  const lab = load({ ...NAT_HOSTS, 'web2/etc/rc.local': undefined, [`web2/${path}`]: text });
  const source = cite(lab, {
    cause: 'route',
    node: 'web2',
    text: '',
    assignment: { name: 'gateway', value: '10.7.1.9' },
  });
  expect(source?.split('  ')[0]).toBe(line && `web2/${path}:${line}`);
});

it.each([
  [
    '10.7.1.9',
    ': none of the given hosts has 10.7.1.9, the default gateway',
    'web2/etc/network/interfaces:4  gateway 10.7.1.9',
  ],
  ['10.7.1.1', '', undefined],
])('explains a missing route by the gateway %s only if no host has it', (gateway, reason, source) => {
  const interfaces = formatInterface('eth0', '10.7.1.22/24', `gateway ${gateway}`);
  const lab = load({ ...NAT_HOSTS, 'web2/etc/rc.local': undefined, 'web2/etc/network/interfaces': interfaces });
  const suspect: Suspect = { cause: 'route', node: 'web2', ...explainMissingRoute(lab, 'web2', '198.51.100.10') };
  expect(suspect.text).toBe(`there is no route to 198.51.100.10${reason}`);
  expect(cite(lab, suspect)).toBe(source);
});
