import { describe, expect, it } from 'vitest';
import { predictFailovers } from '../../../src/cluster/faults/failovers.ts';
import { parseFault } from '../../../src/cluster/faults/parse.ts';
import { buildNodeFiles } from '../../../src/cluster/provision/files.ts';
import { readLab } from '../../../src/config/read.ts';
import { formatDiagnostic } from '../../../src/core/errors/diagnostic.ts';
import type { PortBackend } from '../../../src/core/model/keywords.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import type { ContainerRequirements } from '../../../src/core/model/node.ts';
import { realClock } from '../../../src/core/util/clock.ts';
import { explainKernels, UnsupportedLabError } from '../../../src/deploy/kernels/choose-kernels.ts';
import { kernels } from '../../../src/nodes/kernels/index.ts';
import type { Engine } from '../../../src/runtime/engine/engine.ts';
import { getPreemptionBudget, getTakeoverBudget } from '../../../src/verify/prediction/budget.ts';
import { useFakeDpvsBuild } from '../../support/fake-dpvs-build.ts';
import { collectLabErrors, labFromYaml } from '../../support/lab-fixtures.ts';

/** Loads a bundled lab as if with `--driver dpvs --dpvs-ports virtio`. */
function loadVirtioLab(name: string): Lab {
  const lab = readLab(`labs/${name}/lab.yaml`, { driver: 'dpvs', dpvsPorts: 'virtio' });
  if (!lab.ok) throw new Error(lab.error.map(formatDiagnostic).join('\n'));
  return lab.value;
}

const generateFiles = (lab: Lab, node: string) => buildNodeFiles(lab, getNode(lab, node), kernels.qemu);

it('rejects `carrier` on virtio ports, which never lose it', () => {
  const renderLab = (ports: PortBackend) => `lab: x
driver: dpvs
segments: { lan: 10.0.0.0/24 }
nodes:
  lb: { kind: director, lan: 10.0.0.1, ports: ${ports}, carrier: true }
`;
  expect(getNode(labFromYaml(renderLab('af_packet')), 'lb').carrier).toBe(true);
  expect(collectLabErrors(renderLab('virtio'))).toEqual([expect.stringContaining('cannot detect a link failure')]);
});

describe('a DPVS director with virtio ports', () => {
  const lab = loadVirtioLab('fnat-two-arm');
  const files = generateFiles(lab, 'lb');

  it('runs a guest kernel with huge pages and passes the NICs to DPVS with their MAC addresses', () => {
    expect(files['/lab/kernel']).toBe('qemu 1088,704 carrier\n');
    const [wan, lan] = getNode(lab, 'lb').interfaces.map((iface) => iface.mac);
    expect(files['/lab/guest']).toBe(`tap dpdk0.kni 1500 ${wan} 1\ntap dpdk1.kni 1500 ${lan} 1\n`);
  });
  it('configures no other networking in the kernel', () => {
    expect(files['/lab/links.batch']).toBe('link set lo up\n');
    expect([files['/lab/ip.batch'], files['/lab/offload'], files['/lab/tc.batch']]).toEqual(['', '', '']);
    expect(files['/lab/modules']).toBe('');
    expect(files['/etc/dpvs.conf']).toContain('kni off');
  });
  it('starts DPVS without packet sockets but with the same setup commands', () => {
    expect(files['/lab/services']).toMatch(/^dpvs\t.*dpvs-start\.sh\tsleep\t1$/m);
    const afPacketLab = readLab('labs/fnat-two-arm/lab.yaml', { driver: 'dpvs' });
    expect(afPacketLab.ok && generateFiles(afPacketLab.value, 'lb')['/lab/dpvs.commands']).toBe(
      files['/lab/dpvs.commands'],
    );
  });
  it('gives the interface names from the lab file to the KNI devices', () => {
    const director = getNode(loadVirtioLab('kni'), 'lb');
    const interfaces = director.interfaces.map((iface) => ({ ...iface, name: 'ens192' }));
    const kni = (director.kni ?? []).map((k) => ({ ...k, interface: 'ens192' }));
    const renamedLab = { ...loadVirtioLab('kni'), nodes: [{ ...director, interfaces, kni, lips: [] }], services: [] };
    expect(generateFiles(renamedLab, 'lb')['/etc/dpvs.conf']).toContain('kni_name ens192\n');
    expect(generateFiles(renamedLab, 'lb')['/lab/dpvs.commands']).toContain('ip link set ens192 up\n');
  });
});

describe('workers and bonds on virtio ports', () => {
  it('adds a queue per NIC and more huge pages for each worker', () => {
    const files = generateFiles(loadVirtioLab('dpvs-workers'), 'lb');
    expect(files['/lab/kernel']).toBe('qemu 1328,944 carrier\n');
    expect(files['/lab/guest']).toMatch(/^tap \S+ 1500 \S+ 4\ntap \S+ 1500 \S+ 4\n$/);
  });
  it("puts the bond's MAC address on its first member, where DPDK reads it", () => {
    const lab = loadVirtioLab('fnat-bond');
    const macs = String(generateFiles(lab, 'lb')['/lab/guest']).match(/[0-9a-f:]{17}/g);
    const { interfaces, devices } = getNode(lab, 'lb');
    expect(macs).toEqual([devices[0]?.mac, interfaces[1]?.mac, devices[1]?.mac, interfaces[3]?.mac]);
  });
});

describe('keepalived and OSPF with virtio ports', () => {
  const files = generateFiles(loadVirtioLab('fnat-keepalived'), 'lb1');

  it('use KNI devices, which are configured after DPVS creates them', () => {
    expect(files['/etc/dpvs.conf']).toContain('kni_name dpdk0.kni\n');
    expect(files['/lab/modules']).toBe('modprobe -a vhost_net tun\n');
    expect(files['/lab/ip.batch']).toBe('');
    expect(files['/lab/late-ip.batch']).toBe(
      'link set dev dpdk0.kni up\naddr replace 192.168.100.11/24 dev dpdk0.kni broadcast +\n',
    );
    expect(files['/lab/dpvs.commands']).toBe(`sysctl -q -p /lab/late-sysctl.conf
ip -batch /lab/late-ip.batch
dpip route add 192.168.100.0/24 dev dpdk0
dpip route add 192.168.100.11/32 dev dpdk0 scope kni_host
`);
  });
  it('are configured as in the DPVS documentation', () => {
    expect(files['/etc/keepalived/keepalived.conf']).toMatch(/interface dpdk0\.kni\n +dpdk_interface dpdk0\n/);
    expect(generateFiles(loadVirtioLab('fnat-ospf'), 'lb1')['/etc/frr/ospfd.conf']).toContain('interface dpdk0.kni\n');
  });
});

describe('keepalived tracking DPVS', () => {
  const moves = (faultText: string, dpvsPorts: PortBackend) => {
    const lab = readLab('labs/fnat-keepalived/lab.yaml', { driver: 'dpvs', dpvsPorts });
    if (!lab.ok) throw new Error('the lab file is invalid');
    const fault = parseFault(faultText, lab.value);
    if (!fault.ok) throw new Error(fault.error);
    return predictFailovers(lab.value, fault.value);
  };
  const takeoverAfterKill = (dpvsPorts: PortBackend) =>
    moves('kill:lb1/dpvs', dpvsPorts).map((move) => [move.resigned, getTakeoverBudget(move).description]);
  it('resigns when DPVS is killed', () =>
    expect(takeoverAfterKill('af_packet')).toEqual([
      [true, expect.stringMatching(/^DPVS liveness check every 1 s, timeout 1 s \+ resigned/)],
    ]));
  it('goes silent when a DPVS with virtio ports is killed', () =>
    expect(takeoverAfterKill('virtio')).toEqual([[false, expect.stringMatching(/^3 × 1\.00 s \+ /)]]));
  it('recovers from a cut link once its check sees the DPVS port up', () => {
    const preemptionAfterCut = (dpvsPorts: PortBackend) =>
      moves('cut:lb1', dpvsPorts).map((move) => getPreemptionBudget(move).description);
    expect(preemptionAfterCut('af_packet')).toEqual([
      expect.stringMatching(/^DPVS liveness check every 1 s, timeout 1 s \+ 3 × 1\.00 s/),
    ]);
    expect(preemptionAfterCut('virtio')).toEqual([expect.stringMatching(/^3 × 1\.00 s/)]);
  });
});

/** Returns the diagnostics for a lab whose director has the given keys. */
function diagnosticsFor(directorKeys: string, extraYaml = ''): string {
  return collectLabErrors(`lab: x
segments: { lan: [10.0.0.0/24, "fd00::/64"], wan: 10.9.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, driver: dpvs, ports: virtio, lan: 10.0.0.1, lips: [10.0.0.200], ${directorKeys} }
  lb2: { kind: director, driver: dpvs, ports: virtio, lan: 10.0.0.3, lips: [10.0.0.201] }
  rs: { kind: realserver, lan: 10.0.0.2 }
services: { web: { vip: 10.0.0.100, port: 80, mode: fnat, reals: { rs: 1 } } }
${extraYaml}`).join('\n');
}
const vrrp = (key: string) =>
  `vrrp: { V: { on: lan, id: 1, priorities: { lb: 9, lb2: 8 }, addresses: [web], ${key} } }`;

describe('virtio port validation', () => {
  it.each<[string, string, string, RegExp]>([
    [
      'on a kernel that cannot pass NICs to DPVS',
      'kernel: uml',
      '',
      /kernel uml cannot pass NICs to DPVS; remove this key/,
    ],
    ['when VRRP must detect link failure', '', vrrp('sync: G'), /cannot detect a link failure/],
    ['with a segment that VRRP tracks', '', vrrp('track: [{ segment: lan }]'), /cannot detect a link failure/],
  ])('rejects virtio ports %s', (_label, directorKeys, extraYaml, expectedMessage) =>
    expect(diagnosticsFor(directorKeys, extraYaml)).toMatch(expectedMessage),
  );
  it('accepts virtio ports with keepalived and IPv6', () =>
    expect(diagnosticsFor('interfaces: [{ on: lan, address: "fd00::1" }]', vrrp('advert: 1s'))).toBe(''));
  it('rejects virtio ports on IPVS directors and other kinds of node', () => {
    const labYaml = (node: string) =>
      `lab: x\nsegments: { lan: 10.0.0.0/24 }\nnodes: { n: { ${node}, lan: 10.0.0.9 } }\n`;
    expect(collectLabErrors(labYaml('kind: director, ports: virtio')).join()).toMatch(
      /driver ipvs does not support ports/,
    );
    expect(collectLabErrors(labYaml('kind: client, ports: virtio')).join()).toMatch(
      /only a director has ports; "n" is a client/,
    );
  });
});

describe('kernel selection for virtio ports', () => {
  useFakeDpvsBuild();

  /** Fakes an engine on which every probe succeeds, except possibly the one with huge pages. */
  const fakeEngine = (supportsHugePages: boolean) =>
    ({
      info: async () => ({
        id: String(supportsHugePages),
        kernel: '1.0',
        version: '1',
        apiVersion: '1',
        address: 'nowhere',
      }),
      clock: realClock,
      runOnce: async (_image: string, command: readonly string[], _needs: ContainerRequirements) =>
        !supportsHugePages && command.includes('1088,704')
          ? { code: 1, stdout: '6.12\nDPVS does not start', stderr: '' }
          : { code: 0, stdout: '6.12\nDPVS 1.10.2', stderr: '' },
    }) as unknown as Engine;

  it('selects QEMU after probing DPVS with virtio NICs', async () => {
    const chosen = await explainKernels(fakeEngine(true), loadVirtioLab('fnat-two-arm'), async () => undefined);
    expect(chosen.get('lb')).toEqual({
      kernel: 'qemu',
      reason: 'it passes its NICs through to dpvs (ports: virtio)',
    });
  });
  it('fails with the reason if the probe fails', async () => {
    const chosen = explainKernels(fakeEngine(false), loadVirtioLab('fnat-two-arm'), async () => undefined);
    await expect(chosen).rejects.toThrow(UnsupportedLabError);
    await expect(chosen).rejects.toThrow(
      'node "lb" uses `ports: virtio`, which does not work on this engine: DPVS does not start',
    );
  });
});
