import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import { parseLabSource } from '../../../src/config/source.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import type { ContainerRequirements } from '../../../src/core/model/node.ts';
import { realClock } from '../../../src/core/util/clock.ts';
import { chooseKernels, UnsupportedLabError } from '../../../src/deploy/kernels/choose-kernels.ts';
import { renderDpvsConf } from '../../../src/programs/dpvs/conf.ts';
import { dpvs } from '../../../src/programs/dpvs/driver.ts';
import { buildDpvsSetupCommands } from '../../../src/programs/dpvs/services.ts';
import type { Engine } from '../../../src/runtime/engine/engine.ts';
import { useFakeDpvsBuild } from '../../support/fake-dpvs-build.ts';
import { collectLabErrors, NO_FILES } from '../../support/lab-fixtures.ts';
import { resolveLab } from '../../support/resolve-lab.ts';

function loadDpvsLab(name: string): Lab {
  const lab = readLab(`labs/${name}/lab.yaml`, { driver: 'dpvs' });
  if (!lab.ok) throw new Error('the lab file is invalid');
  return lab.value;
}

/** Returns the errors for a lab with the given director keys and extra YAML. */
function validateDirector(directorKeys: string, extraYaml = '', driver = 'dpvs'): string {
  return collectLabErrors(`lab: x
driver: ${driver}
segments: { lan: [10.0.0.0/24, "fd00::/64"], wan: 10.9.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, ${directorKeys} }
  rs: { kind: realserver, lan: 10.0.0.2 }
${extraYaml}`).join('\n');
}

/** Loads the kni lab with packet sockets instead of virtio ports. */
function loadPacketSocketLab(): Lab {
  const source = parseLabSource(
    'lab.yaml',
    Buffer.from(readFileSync('labs/kni/lab.yaml', 'utf8').replace(/^ +ports: virtio$/m, '')),
  );
  const lab = source.ok ? resolveLab(source.value, NO_FILES) : source;
  if (!lab.ok) throw new Error('the lab file is invalid');
  return lab.value;
}

describe('a director with KNI addresses', () => {
  const lab = loadPacketSocketLab();
  const lb = getNode(lab, 'lb');

  it('enables KNI with a kernel device for each interface', () => {
    expect(renderDpvsConf(lab, lb)).toContain('    kni on\n');
    expect(renderDpvsConf(lab, lb)).toContain('        promisc_mode\n        kni_name dpdk0.kni\n    }\n');
    const labWithoutKni = loadDpvsLab('fnat-simple');
    expect(renderDpvsConf(labWithoutKni, getNode(labWithoutKni, 'lb'))).not.toContain('kni_name');
  });

  it('configures kernel addresses and kni_host routes as in the DPVS tutorial', () =>
    expect(buildDpvsSetupCommands(lab, lb).map((argv) => argv.join(' '))).toEqual([
      'dpip addr add 192.168.100.1/24 dev dpdk0',
      'dpip addr add 192.168.100.254/32 dev dpdk0',
      'ip addr replace 192.168.100.28/24 dev dpdk0.kni',
      'ip link set dpdk0.kni up',
      'dpip route add 192.168.100.28/32 dev dpdk0 scope kni_host',
      'ipvsadm -A -t 192.168.100.254:80 -s rr',
      'ipvsadm -a -t 192.168.100.254:80 -r 192.168.100.2:80 -b -w 1',
      'ipvsadm -a -t 192.168.100.254:80 -r 192.168.100.3:80 -b -w 1',
      'ipvsadm --add-laddr -z 192.168.100.200 -t 192.168.100.254:80 -F dpdk0',
    ]));

  it('also adds gateway routes to the kernel', () => {
    const routed = { ...lb, routes: [{ to: 'default', via: '192.168.100.99' }] };
    expect(buildDpvsSetupCommands(lab, routed).map((argv) => argv.join(' '))).toContain(
      'ip route replace default via 192.168.100.99 dev dpdk0.kni',
    );
  });
});

describe('KNI address validation', () => {
  it.each<[string, string, string, RegExp]>([
    ['KNI on kernel LVS', 'lan: 10.0.0.1, kni: [10.0.0.20]', 'ipvs', /kernel LVS uses kernel interfaces directly/],
    [
      'an address outside the interface subnets',
      'lan: 10.0.0.1, kni: [10.7.0.20]',
      'dpvs',
      /10\.7\.0\.20 is not on the subnet of any link of "lb"/,
    ],
    [
      'an IPv6 address',
      'lan: [10.0.0.1, "fd00::1"], kni: ["fd00::20"]',
      'dpvs',
      /only IPv4 KNI addresses are supported/,
    ],
    ['the address of the director', 'lan: 10.0.0.1, kni: [10.0.0.1]', 'dpvs', /10\.0\.0\.1 is already in use/],
    ['an empty list', 'lan: 10.0.0.1, kni: []', 'dpvs', /expected at least one address/],
  ])('rejects %s', (_label, node, driver, expected) => expect(validateDirector(node, '', driver)).toMatch(expected));
  it('rejects KNI addresses combined with keepalived', () =>
    expect(
      validateDirector(
        'lan: 10.0.0.1, lips: [10.0.0.200], kni: [10.0.0.20]',
        'services: { web: { vip: 10.0.0.100, port: 80, mode: fnat, reals: { rs: 1 }, health: { tcp: 1s, interval: 1s } } }',
      ),
    ).toMatch(/with keepalived or OSPF, the kernel already has the interface addresses/));
  it('rejects KNI on a node that is not a director', () =>
    expect(
      collectLabErrors(
        'lab: x\nsegments: { lan: 10.0.0.0/24 }\nnodes: { c: { kind: client, lan: 10.0.0.9, kni: [10.0.0.20] } }\n',
      ).join(),
    ).toMatch(/only a director has KNI devices; "c" is a client/));
});

describe('a lab with KNI on packet sockets', () => {
  useFakeDpvsBuild();

  /** Creates a fake engine that can start DPVS and has the given devices. */
  function engineWith(devices: readonly string[]): { engine: Engine; probeCommands: string[] } {
    const probeCommands: string[] = [];
    const engine = {
      info: async () => ({ id: 'none', kernel: '1.0', version: '1', apiVersion: '1', address: 'nowhere' }),
      clock: realClock,
      runOnce: async (_image: string, command: readonly string[], needs: ContainerRequirements) => {
        const missingDevice = needs.devices.find((device) => !devices.includes(device));
        if (missingDevice !== undefined)
          throw new Error(
            `the container engine refuses this: error gathering device information while adding custom device "${missingDevice}": no such file or directory`,
          );
        probeCommands.push(command.join(' '));
        return { code: 0, stdout: '1.0\nDPVS 1.10.2', stderr: '' };
      },
    };
    return { engine: engine as unknown as Engine, probeCommands };
  }

  it('fails and names the device if the host has no vhost-net', async () => {
    const chosen = chooseKernels(engineWith(['/dev/net/tun']).engine, loadPacketSocketLab());
    await expect(chosen).rejects.toThrow(UnsupportedLabError);
    await expect(chosen).rejects.toThrow(
      'node "lb" uses `kni`, which does not work on this engine: /dev/vhost-net does not exist on the engine\'s host',
    );
  });
  it('runs after a KNI probe if both devices exist', async () => {
    const { engine, probeCommands } = engineWith(['/dev/vhost-net', '/dev/net/tun']);
    expect((await chooseKernels(engine, loadPacketSocketLab())).get('lb')).toBe('host');
    expect(probeCommands.some((command) => command.includes('try-kni'))).toBe(true);
    expect(dpvs.getExtraRequirement(getNode(loadPacketSocketLab(), 'lb'))?.devices).toEqual([
      '/dev/vhost-net',
      '/dev/net/tun',
    ]);
  });
  it('is the only kind of lab that needs these devices', async () => {
    expect((await chooseKernels(engineWith([]).engine, loadDpvsLab('fnat-two-arm'))).get('lb')).toBe('host');
  });
});
