import { describe, expect, it } from 'vitest';
import type { Engine } from '../../src/engine/engine.ts';
import { movesOf } from '../../src/faults/moves.ts';
import { parseFault } from '../../src/faults/parse.ts';
import { kernels } from '../../src/kernels/index.ts';
import { formatDiagnostic } from '../../src/lab/diagnostic.ts';
import { readLab } from '../../src/lab/read.ts';
import { nodeFiles } from '../../src/layout/files.ts';
import type { ContainerRequirements } from '../../src/model/container.ts';
import type { Lab } from '../../src/model/lab.ts';
import { nodeOf } from '../../src/model/lookup.ts';
import type { PortBackend } from '../../src/model/words.ts';
import { explainKernels, UnsupportedLabError } from '../../src/plan/choose-kernels.ts';
import { preemption, takeover } from '../../src/scenario/budget.ts';
import { namesBuild } from './dpvs-named.ts';
import { mistakesOf } from './lab.ts';

/** Loads a bundled lab as if with `--driver dpvs --dpvs-ports virtio`. */
function labOf(name: string): Lab {
  const lab = readLab(`labs/${name}/lab.yaml`, { driver: 'dpvs', dpvsPorts: 'virtio' });
  if (!lab.ok) throw new Error(lab.error.map(formatDiagnostic).join('\n'));
  return lab.value;
}

const filesOf = (lab: Lab, node: string) => nodeFiles(lab, nodeOf(lab, node), kernels.qemu);

describe('a DPVS director with virtio ports', () => {
  const lab = labOf('fnat-two-arm');
  const files = filesOf(lab, 'lb');

  it('runs a guest kernel with huge pages and passes the NICs to DPVS with their MAC addresses', () => {
    expect(files['/lab/kernel']).toBe('qemu 1088,704\n');
    const [wan, lan] = nodeOf(lab, 'lb').interfaces.map((card) => card.mac);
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
    const sockets = readLab('labs/fnat-two-arm/lab.yaml', { driver: 'dpvs' });
    expect(sockets.ok && filesOf(sockets.value, 'lb')['/lab/dpvs.commands']).toBe(files['/lab/dpvs.commands']);
  });
  it('gives the interface names from the lab file to the KNI devices', () => {
    const named = nodeOf(labOf('kni'), 'lb');
    const cards = named.interfaces.map((card) => ({ ...card, name: 'ens192' }));
    const kni = (named.kni ?? []).map((k) => ({ ...k, interface: 'ens192' }));
    const own = { ...labOf('kni'), nodes: [{ ...named, interfaces: cards, kni, lips: [] }], services: [] };
    expect(filesOf(own, 'lb')['/etc/dpvs.conf']).toContain('kni_name ens192\n');
    expect(filesOf(own, 'lb')['/lab/dpvs.commands']).toContain('ip link set ens192 up\n');
  });
});

describe('workers and bonds on virtio ports', () => {
  it('adds a queue per NIC and more huge pages for each worker', () => {
    const files = filesOf(labOf('dpvs-workers'), 'lb');
    expect(files['/lab/kernel']).toBe('qemu 1328,944\n');
    expect(files['/lab/guest']).toMatch(/^tap \S+ 1500 \S+ 4\ntap \S+ 1500 \S+ 4\n$/);
  });
  it("puts the bond's MAC address on its first member, where DPDK reads it", () => {
    const lab = labOf('fnat-bond');
    const macs = String(filesOf(lab, 'lb')['/lab/guest']).match(/[0-9a-f:]{17}/g);
    const { interfaces, devices } = nodeOf(lab, 'lb');
    expect(macs).toEqual([devices[0]?.mac, interfaces[1]?.mac, devices[1]?.mac, interfaces[3]?.mac]);
  });
});

describe('keepalived and OSPF with virtio ports', () => {
  const files = filesOf(labOf('fnat-keepalived'), 'lb1');

  it('use KNI devices, which are configured after DPVS creates them', () => {
    expect(files['/etc/dpvs.conf']).toContain('kni_name dpdk0.kni\n');
    expect(files['/lab/modules']).toBe('modprobe -a vhost_net tun\n');
    expect(files['/lab/ip.batch']).toBe('');
    expect(files['/lab/late-ip.batch']).toBe(
      'link set dev dpdk0.kni up\naddr replace 192.168.100.11/24 dev dpdk0.kni\n',
    );
    expect(files['/lab/dpvs.commands']).toBe(`sysctl -q -p /lab/late-sysctl.conf
ip -batch /lab/late-ip.batch
dpip route add 192.168.100.0/24 dev dpdk0
dpip route add 192.168.100.11/32 dev dpdk0 scope kni_host
`);
  });
  it('are configured as in the DPVS documentation', () => {
    expect(files['/etc/keepalived/keepalived.conf']).toMatch(/interface dpdk0\.kni\n +dpdk_interface dpdk0\n/);
    expect(filesOf(labOf('fnat-ospf'), 'lb1')['/etc/frr/ospfd.conf']).toContain('interface dpdk0.kni\n');
  });
});

describe('keepalived tracking DPVS', () => {
  const moves = (given: string, dpvsPorts: PortBackend) => {
    const lab = readLab('labs/fnat-keepalived/lab.yaml', { driver: 'dpvs', dpvsPorts });
    if (!lab.ok) throw new Error('the lab file is invalid');
    const fault = parseFault(given, lab.value);
    if (!fault.ok) throw new Error(fault.error);
    return movesOf(lab.value, fault.value);
  };
  const killed = (dpvsPorts: PortBackend) =>
    moves('kill:lb1/dpvs', dpvsPorts).map((move) => [move.resigned, takeover(move).words]);
  it('resigns when DPVS is killed', () =>
    expect(killed('af_packet')).toEqual([
      [true, expect.stringMatching(/^check of DPVS every 1 s, timeout 1 s \+ resigned/)],
    ]));
  it('goes silent when a DPVS with virtio ports is killed', () =>
    expect(killed('virtio')).toEqual([[false, expect.stringMatching(/^3 × 1\.00 s \+ /)]]));
  it('recovers from a cut link once its check sees the DPVS port up', () => {
    const back = (dpvsPorts: PortBackend) => moves('cut:lb1', dpvsPorts).map((move) => preemption(move).words);
    expect(back('af_packet')).toEqual([expect.stringMatching(/^check of DPVS every 1 s, timeout 1 s \+ 3 × 1\.00 s/)]);
    expect(back('virtio')).toEqual([expect.stringMatching(/^3 × 1\.00 s/)]);
  });
});

/** Returns the diagnostics for a lab whose director has the given keys. */
function mistakesWith(lb: string, more = ''): string {
  return mistakesOf(`lab: x
segments: { lan: [10.0.0.0/24, "fd00::/64"], wan: 10.9.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, driver: dpvs, ports: virtio, lan: 10.0.0.1, lips: [10.0.0.200], ${lb} }
  lb2: { kind: director, driver: dpvs, ports: virtio, lan: 10.0.0.3, lips: [10.0.0.201] }
  rs: { kind: realserver, lan: 10.0.0.2 }
services: { web: { vip: 10.0.0.100, port: 80, mode: fnat, reals: { rs: 1 } } }
${more}`).join('\n');
}
const vrrp = (key: string) =>
  `vrrp: { V: { on: lan, id: 1, priorities: { lb: 9, lb2: 8 }, addresses: [web], ${key} } }`;

describe('virtio port validation', () => {
  it.each<[string, string, string, RegExp]>([
    ['on a kernel that cannot pass NICs to DPVS', 'kernel: uml', '', /kernel uml gives no cards to DPVS; leave it out/],
    ['when VRRP must detect link failure', '', vrrp('sync: G'), /does not notice that a wire is dead/],
    ['with a segment that VRRP tracks', '', vrrp('track: [{ segment: lan }]'), /does not notice that a wire is dead/],
  ])('rejects virtio ports %s', (_what, lb, more, words) => expect(mistakesWith(lb, more)).toMatch(words));
  it('rejects virtio ports with keepalived and IPv6', () =>
    expect(mistakesWith('interfaces: [{ on: lan, address: "fd00::1" }]', vrrp('advert: 1s'))).toMatch(
      /needs IPv4 addresses/,
    ));
  it('rejects virtio ports on IPVS directors and other kinds of node', () => {
    const text = (node: string) => `lab: x\nsegments: { lan: 10.0.0.0/24 }\nnodes: { n: { ${node}, lan: 10.0.0.9 } }\n`;
    expect(mistakesOf(text('kind: director, ports: virtio')).join()).toMatch(/driver ipvs has no ports/);
    expect(mistakesOf(text('kind: client, ports: virtio')).join()).toMatch(
      /only a director has ports; "n" is a client/,
    );
  });
});

describe('kernel selection for virtio ports', () => {
  namesBuild();

  /** Fakes an engine on which every probe succeeds, except possibly the one with huge pages. */
  const engineOn = (works: boolean) =>
    ({
      info: async () => ({ id: String(works), kernel: '1.0', version: '1', apiVersion: '1', address: 'nowhere' }),
      runOnce: async (_image: string, command: readonly string[], _needs: ContainerRequirements) =>
        !works && command.includes('1088,704')
          ? { code: 1, stdout: '6.12\nDPVS does not start', stderr: '' }
          : { code: 0, stdout: '6.12\nDPVS 1.10.2', stderr: '' },
    }) as unknown as Engine;

  it('selects QEMU after probing DPVS with virtio NICs', async () => {
    const chosen = await explainKernels(engineOn(true), labOf('fnat-two-arm'), async () => undefined);
    expect(chosen.get('lb')).toEqual({
      kernel: 'qemu',
      why: 'it gives its cards to dpvs, which has them for itself (ports: virtio)',
    });
  });
  it('fails with the reason if the probe fails', async () => {
    const chosen = explainKernels(engineOn(false), labOf('fnat-two-arm'), async () => undefined);
    await expect(chosen).rejects.toThrow(UnsupportedLabError);
    await expect(chosen).rejects.toThrow(
      'node "lb" has `ports: virtio`, which does not work on this engine: DPVS does not start',
    );
  });
});
