import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Lab } from '../../src/app/library/lab.ts';
import { getImageTag, NODE_IMAGE } from '../../src/nodes/images/images.ts';
import { getContainerName } from '../../src/runtime/engine/labels.ts';
import { docker, dockerExec, setUpLabSuite } from './docker.ts';

/** The lab in which a test suite's own containers stand in for nodes. */
export const SUITE = 'dr-one-arm';

/** The lab that is started with a stock kernel. */
const QEMU_LAB = 'nat-masquerade';

const NETWORK_CAPS = ['NET_ADMIN', 'NET_RAW'];
/** Root can write to every file in its node. */
const ROOT_CAPS = [...NETWORK_CAPS, 'DAC_OVERRIDE'];
const SERVER_CAPS = ['CHOWN', ...ROOT_CAPS, 'KILL', 'NET_BIND_SERVICE', 'SETGID', 'SETUID'];
/** For nodes that run a script or command from the lab file. */
const SCRIPT_CAPS = [...SERVER_CAPS, 'FOWNER'];

type PrivilegeCase = readonly [
  description: string,
  lab: string,
  node: string | undefined,
  capabilities: string[],
  megabytes: number,
];

/** One container of each kind, with its exact capabilities and its memory limit in MB. */
const PRIVILEGE_CASES: readonly PrivilegeCase[] = [
  ['the fabric', 'fnat-ospf', undefined, NETWORK_CAPS, 1024],
  ['a client', 'fnat-ospf', 'client', ROOT_CAPS, 512],
  ['a switch with FRR', 'fnat-ospf', 'switch', ROOT_CAPS, 512],
  ['a director with FRR and a guest kernel', 'fnat-ospf', 'lb1', ROOT_CAPS, 512],
  ['a real server with nginx', 'fnat-ospf', 'rs1', SERVER_CAPS, 512],
  ['a director with keepalived and a guest kernel', 'nat-mysql', 'director1', ROOT_CAPS, 512],
  ['a real server with MariaDB', 'nat-mysql', 'rs2', SERVER_CAPS, 512],
  ['a host with a script', 'tun-docker', 'box', SCRIPT_CAPS, 512],
  [
    'a real server with a script and a guest kernel',
    'tun-docker',
    'docker1',
    ['CHOWN', 'DAC_OVERRIDE', 'FOWNER', ...NETWORK_CAPS],
    512,
  ],
  [
    'a director with a script and a stock kernel under QEMU',
    QEMU_LAB,
    'lb',
    ['CHOWN', 'DAC_OVERRIDE', 'FOWNER', ...NETWORK_CAPS, 'SETGID', 'SETPCAP', 'SETUID'],
    768,
  ],
  ['a director with DPVS', 'dpvs-lips', 'lb', SCRIPT_CAPS, 1412],
  ['a client attached to an external container', SUITE, 'client', ROOT_CAPS, 512],
  ['a real server attached to an external container', SUITE, 'rs1', ROOT_CAPS, 512],
];

/** Capability names by bit number (linux/capability.h). Higher bits are reported as numbers. */
const CAPABILITY_NAMES = [
  'CHOWN',
  'DAC_OVERRIDE',
  'DAC_READ_SEARCH',
  'FOWNER',
  'FSETID',
  'KILL',
  'SETGID',
  'SETUID',
  'SETPCAP',
  'LINUX_IMMUTABLE',
  'NET_BIND_SERVICE',
  'NET_BROADCAST',
  'NET_ADMIN',
  'NET_RAW',
];

function decodeCapabilities(mask: string): string[] {
  const bits = BigInt(`0x${mask}`);
  return Array.from({ length: 64 }, (_, i) => i)
    .filter((i) => (bits >> BigInt(i)) & 1n)
    .map((i) => CAPABILITY_NAMES[i] ?? String(i))
    .sort();
}

/** Defines a test for each kind of container in these labs, which run one at a time. */
export function definePrivilegeTests(labs: readonly string[]): void {
  setUpLabSuite('privileges', (name) => labs.some((lab) => name === `privileges-${lab}`));
  for (const lab of labs) describe(`effective container privileges in ${lab}`, () => defineLabTests(lab));
}

function defineLabTests(lab: string): void {
  /** IDs of a test suite's own containers by node name. */
  const externalContainers = new Map<string, string>();
  let running: Lab | undefined;

  beforeAll(async () => {
    for (const node of lab === SUITE ? ['client', 'rs1'] : []) {
      const external = await docker.createContainer({
        Image: getImageTag(NODE_IMAGE),
        Cmd: ['sleep', 'infinity'],
        HostConfig: { Init: true },
      });
      externalContainers.set(node, external.id);
      await external.start();
    }
    const containers = lab === SUITE && { containers: Object.fromEntries(externalContainers) };
    const kernel = lab === QEMU_LAB ? 'qemu' : 'auto';
    running = await Lab.up(lab, { name: `privileges-${lab}`, startTimeoutMs: 300_000, kernel, ...containers });
  }, 600_000);

  afterAll(async () => {
    await running?.[Symbol.asyncDispose]();
    for (const id of externalContainers.values()) await docker.getContainer(id).remove({ force: true });
  });

  it.each(PRIVILEGE_CASES.filter(([, name]) => name === lab))(
    '%s has exactly the expected privileges',
    async (_description, _lab, node, allowed, megabytes) => {
      const name = getContainerName(`privileges-${lab}`, node);
      const { HostConfig: hostConfig, Mounts } = await docker.getContainer(name).inspect();
      const status = (await dockerExec(name, ['cat', '/proc/1/status', '/proc/self/status'])).stdout;
      const getStatusValues = (field: string) =>
        [...status.matchAll(new RegExp(`^${field}:\\s+(\\S+)$`, 'gm'))].map((m) => m[1] ?? '');
      // Covers both PID 1 and processes started with exec.
      for (const set of ['CapBnd', 'CapPrm', 'CapEff'])
        for (const mask of getStatusValues(set))
          expect([set, decodeCapabilities(mask)]).toEqual([set, [...allowed].sort()]);
      expect(getStatusValues('CapAmb').concat(getStatusValues('CapInh')).flatMap(decodeCapabilities)).toEqual([]);
      expect([getStatusValues('NoNewPrivs'), getStatusValues('Seccomp')]).toEqual([
        ['1', '1'],
        ['2', '2'],
      ]);
      const external = externalContainers.get(node ?? '');
      const NetworkMode = external === undefined ? 'none' : `container:${external}`;
      expect(hostConfig).toMatchObject({ Privileged: false, NetworkMode, PidMode: '', UsernsMode: '', Binds: null });
      expect(['', 'private']).toContain(hostConfig.IpcMode);
      expect(hostConfig.SecurityOpt).toEqual(['no-new-privileges']);
      expect(hostConfig.PidsLimit).toBeGreaterThan(0);
      expect(hostConfig.PidsLimit).toBeLessThanOrEqual(1024);
      expect([hostConfig.Memory, hostConfig.MemorySwap]).toEqual(Array(2).fill(megabytes * 1024 * 1024));
      // The only mount is the volume with the fabric socket, which is read-only for nodes.
      expect(Mounts.map((m) => [m.Type, m.Destination, m.RW])).toEqual([['volume', '/fabric', node === undefined]]);
      expect(
        (hostConfig.Devices ?? [])
          .map((d: { PathOnHost: string }) => d.PathOnHost)
          .filter((d: string) => d !== '/dev/net/tun'),
      ).toEqual([]);
    },
  );
}
