import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { setupCommands } from '../../src/drivers/dpvs/commands.ts';
import { dpvsConf } from '../../src/drivers/dpvs/conf.ts';
import { dpvs } from '../../src/drivers/dpvs/driver.ts';
import type { Engine } from '../../src/engine/engine.ts';
import { readLab } from '../../src/lab/read.ts';
import { checkLab } from '../../src/lab/resolve.ts';
import { readSource } from '../../src/lab/source.ts';
import type { ContainerRequirements } from '../../src/model/container.ts';
import type { Lab } from '../../src/model/lab.ts';
import { nodeOf } from '../../src/model/lookup.ts';
import { chooseKernels, UnsupportedLabError } from '../../src/plan/choose-kernels.ts';
import { namesBuild } from './dpvs-named.ts';
import { mistakesOf, NO_FILES } from './lab.ts';

function labOf(name: string): Lab {
  const lab = readLab(`labs/${name}/lab.yaml`, { driver: 'dpvs' });
  if (!lab.ok) throw new Error('the lab file is invalid');
  return lab.value;
}

/** Returns the errors for a lab with the given director keys and extra YAML. */
function mistakesWith(lb: string, more = '', driver = 'dpvs'): string {
  return mistakesOf(`lab: x
driver: ${driver}
segments: { lan: [10.0.0.0/24, "fd00::/64"], wan: 10.9.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, ${lb} }
  rs: { kind: realserver, lan: 10.0.0.2 }
${more}`).join('\n');
}

/** Loads the kni lab with packet sockets instead of virtio ports. */
function onSockets(): Lab {
  const source = readSource(
    'lab.yaml',
    Buffer.from(readFileSync('labs/kni/lab.yaml', 'utf8').replace(/^ +ports: virtio$/m, '')),
  );
  const lab = source.ok ? checkLab(source.value, NO_FILES) : source;
  if (!lab.ok) throw new Error('the lab file is invalid');
  return lab.value;
}

describe('a director with KNI addresses', () => {
  const lab = onSockets();
  const lb = nodeOf(lab, 'lb');

  it('enables KNI with a kernel device for each interface', () => {
    expect(dpvsConf(lab, lb)).toContain('    kni on\n');
    expect(dpvsConf(lab, lb)).toContain('        promisc_mode\n        kni_name dpdk0.kni\n    }\n');
    const without = labOf('fnat-simple');
    expect(dpvsConf(without, nodeOf(without, 'lb'))).not.toContain('kni_name');
  });

  it('configures kernel addresses and kni_host routes as in the DPVS tutorial', () =>
    expect(setupCommands(lab, lb).map((words) => words.join(' '))).toEqual([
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
    expect(setupCommands(lab, routed).map((words) => words.join(' '))).toContain(
      'ip route replace default via 192.168.100.99 dev dpdk0.kni',
    );
  });
});

describe('KNI address validation', () => {
  it.each<[string, string, string, RegExp]>([
    ['KNI on kernel LVS', 'lan: 10.0.0.1, kni: [10.0.0.20]', 'ipvs', /cards of kernel LVS are the kernel’s own/],
    [
      'an address outside the interface subnets',
      'lan: 10.0.0.1, kni: [10.7.0.20]',
      'dpvs',
      /10\.7\.0\.20 is on the subnet of no card of "lb"/,
    ],
    ['an IPv6 address', 'lan: [10.0.0.1, "fd00::1"], kni: ["fd00::20"]', 'dpvs', /KNI addresses are IPv4 here/],
    ['the address of the director', 'lan: 10.0.0.1, kni: [10.0.0.1]', 'dpvs', /10\.0\.0\.1 is taken already/],
    ['an empty list', 'lan: 10.0.0.1, kni: []', 'dpvs', /expected at least one address/],
  ])('rejects %s', (_what, node, driver, words) => expect(mistakesWith(node, '', driver)).toMatch(words));
  it('rejects KNI addresses combined with keepalived', () =>
    expect(
      mistakesWith(
        'lan: 10.0.0.1, lips: [10.0.0.200], kni: [10.0.0.20]',
        'services: { web: { vip: 10.0.0.100, port: 80, mode: fnat, reals: { rs: 1 }, health: { tcp: 1s, interval: 1s } } }',
      ),
    ).toMatch(/beside keepalived or OSPF the kernel has the cards’ own addresses/));
  it('rejects KNI on a node that is not a director', () =>
    expect(
      mistakesOf(
        'lab: x\nsegments: { lan: 10.0.0.0/24 }\nnodes: { c: { kind: client, lan: 10.0.0.9, kni: [10.0.0.20] } }\n',
      ).join(),
    ).toMatch(/only a director has KNI devices; "c" is a client/));
});

describe('a lab with KNI on packet sockets', () => {
  namesBuild();

  /** Creates a fake engine that can start DPVS and has the given devices. */
  function engineWith(devices: readonly string[]): { engine: Engine; tried: string[] } {
    const tried: string[] = [];
    const engine = {
      info: async () => ({ id: 'none', kernel: '1.0', version: '1', apiVersion: '1', address: 'nowhere' }),
      runOnce: async (_image: string, command: readonly string[], needs: ContainerRequirements) => {
        const lacking = needs.devices.find((device) => !devices.includes(device));
        if (lacking !== undefined)
          throw new Error(
            `the container engine refuses this: error gathering device information while adding custom device "${lacking}": no such file or directory`,
          );
        tried.push(command.join(' '));
        return { code: 0, stdout: '1.0\nDPVS 1.10.2', stderr: '' };
      },
    };
    return { engine: engine as unknown as Engine, tried };
  }

  it('fails and names the device if the host has no vhost-net', async () => {
    const chosen = chooseKernels(engineWith(['/dev/net/tun']).engine, onSockets());
    await expect(chosen).rejects.toThrow(UnsupportedLabError);
    await expect(chosen).rejects.toThrow(
      'node "lb" has `kni`, which does not work on this engine: the engine’s machine has no /dev/vhost-net',
    );
  });
  it('runs after a KNI probe if both devices exist', async () => {
    const { engine, tried } = engineWith(['/dev/vhost-net', '/dev/net/tun']);
    expect((await chooseKernels(engine, onSockets())).get('lb')).toBe('host');
    expect(tried.some((command) => command.includes('try-kni'))).toBe(true);
    expect(dpvs.extra(nodeOf(onSockets(), 'lb'))?.devices).toEqual(['/dev/vhost-net', '/dev/net/tun']);
  });
  it('is the only kind of lab that needs these devices', async () => {
    expect((await chooseKernels(engineWith([]).engine, labOf('fnat-two-arm'))).get('lb')).toBe('host');
  });
});
