import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Lab } from '../../../src/app/library/lab.ts';
import { scriptCommand } from '../../../src/core/util/shell.ts';
import { drivers } from '../../../src/nodes/drivers/index.ts';
import { getImageTag, NODE_IMAGE } from '../../../src/nodes/images/images.ts';
import { getContainerName } from '../../../src/runtime/engine/labels.ts';
import { runLabOk } from '../../support/cli.ts';
import { docker, dockerExec, setUpLabSuite } from '../../support/docker.ts';

/** Set if no DPVS build is available. */
const dpvsSkipReason = drivers.dpvs.checkBuild();
const LABS = [
  'fnat-ospf',
  'nat-mysql',
  'tun-docker',
  'nat-masquerade',
  ...(dpvsSkipReason === undefined ? ['dpvs-lips'] : []),
];
/** The lab in which a test suite's own containers stand in for nodes. */
const SUITE = 'dr-one-arm';
/** IDs of those containers by node name. */
const externalContainers = new Map<string, string>();
let suite: Lab | undefined;
setUpLabSuite('privileges', (lab) => [...LABS, SUITE].map((l) => `privileges-${l}`).includes(lab));
beforeAll(async () => {
  for (const lab of LABS) await runLabOk(['up', lab, '--name', `privileges-${lab}`, '--timeout', '300s']);
  for (const node of ['client', 'rs1']) {
    const external = await docker.createContainer({
      Image: getImageTag(NODE_IMAGE),
      Cmd: ['sleep', 'infinity'],
      HostConfig: { Init: true },
    });
    externalContainers.set(node, external.id);
    await external.start();
  }
  suite = await Lab.up(SUITE, { name: `privileges-${SUITE}`, containers: Object.fromEntries(externalContainers) });
}, 600_000);
afterAll(async () => {
  await suite?.[Symbol.asyncDispose]();
  for (const id of externalContainers.values()) await docker.getContainer(id).remove({ force: true });
  await runLabOk(['down', ...LABS.map((l) => `privileges-${l}`)]);
});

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
    'nat-masquerade',
    'lb',
    ['CHOWN', 'DAC_OVERRIDE', 'FOWNER', ...NETWORK_CAPS, 'SETGID', 'SETPCAP', 'SETUID'],
    640,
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

describe('effective container privileges', () => {
  const runnableCases = PRIVILEGE_CASES.filter(([, lab]) => [...LABS, SUITE].includes(lab));
  it.each(runnableCases)(
    '%s has exactly the expected privileges',
    async (_description, lab, node, allowed, megabytes) => {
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
      const external = lab === SUITE ? externalContainers.get(node ?? '') : undefined;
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
});

it('a node starts with the Linux default IPv4 sysctls regardless of host settings', async () => {
  const name = 'lvslab-test-own-network';
  const hardened = ['all.arp_ignore', 'default.rp_filter'].map((sysctl) => `net.ipv4.conf.${sysctl}`);
  const node = await docker.createContainer({
    name,
    Image: getImageTag(NODE_IMAGE),
    Cmd: [...scriptCommand('private-network'), 'sleep', 'infinity'],
    HostConfig: {
      NetworkMode: 'none',
      Init: true,
      CapAdd: ['NET_ADMIN'],
      SecurityOpt: ['apparmor=unconfined'],
      ReadonlyPaths: [],
      Sysctls: Object.fromEntries(hardened.map((sysctl) => [sysctl, '1'])),
    },
  });
  try {
    await node.start();
    // Wait for the script's final command, which runs as a child of PID 1.
    await expect.poll(async () => (await dockerExec(name, ['pgrep', 'sleep'])).code).toBe(0);
    expect((await dockerExec(name, ['sysctl', '-n', ...hardened])).stdout).toBe('0\n0\n');
  } finally {
    await node.remove({ force: true });
  }
});
