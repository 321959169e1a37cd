import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { drivers } from '../../src/drivers/index.ts';
import { imageTag, NODE } from '../../src/engine/images.ts';
import { containerName } from '../../src/engine/labels.ts';
import { Lab } from '../../src/library/lab.ts';
import { script } from '../../src/shell.ts';
import { labOk } from '../lab.ts';
import { docker, execIn, leavesNothing } from './state.ts';

/** Set if no DPVS build is available. */
const missing = drivers.dpvs.missing();
const LABS = [
  'fnat-ospf',
  'nat-mysql',
  'tun-docker',
  'nat-masquerade',
  ...(missing === undefined ? ['dpvs-lips'] : []),
];
/** The lab in which a test suite's own containers stand in for nodes. */
const SUITE = 'dr-one-arm';
/** IDs of those containers by node name. */
const guests = new Map<string, string>();
let suite: Lab | undefined;
leavesNothing('rights', (lab) => [...LABS, SUITE].map((l) => `rights-${l}`).includes(lab));
beforeAll(async () => {
  for (const lab of LABS) await labOk(['up', lab, '--name', `rights-${lab}`, '--timeout', '300s']);
  for (const node of ['client', 'rs1']) {
    const guest = await docker.createContainer({
      Image: imageTag(NODE),
      Cmd: ['sleep', 'infinity'],
      HostConfig: { Init: true },
    });
    guests.set(node, guest.id);
    await guest.start();
  }
  suite = await Lab.up(SUITE, { name: `rights-${SUITE}`, containers: Object.fromEntries(guests) });
}, 600_000);
afterAll(async () => {
  await suite?.[Symbol.asyncDispose]();
  for (const id of guests.values()) await docker.getContainer(id).remove({ force: true });
  await labOk(['down', ...LABS.map((l) => `rights-${l}`)]);
});

const WIRES = ['NET_ADMIN', 'NET_RAW'];
/** Root can write to every file in its node. */
const ROOT = [...WIRES, 'DAC_OVERRIDE'];
const SERVER = ['CHOWN', ...ROOT, 'NET_BIND_SERVICE', 'SETGID', 'SETUID'];
/** For nodes that run a script or command from the lab file. */
const COMMANDED = [...SERVER, 'FOWNER', 'KILL'];

type PrivilegeCase = readonly [
  what: string,
  lab: string,
  node: string | undefined,
  capabilities: string[],
  megabytes: number,
];

/** One container of each kind, with its exact capabilities and its memory limit in MB. */
const ALLOWED: readonly PrivilegeCase[] = [
  ['the fabric', 'fnat-ospf', undefined, WIRES, 1024],
  ['a client', 'fnat-ospf', 'client', ROOT, 512],
  ['a switch with FRR', 'fnat-ospf', 'switch', ROOT, 512],
  ['a director with FRR and a guest kernel', 'fnat-ospf', 'lb1', ROOT, 512],
  ['a real server with nginx', 'fnat-ospf', 'rs1', SERVER, 512],
  ['a director with keepalived and a guest kernel', 'nat-mysql', 'director1', ROOT, 512],
  ['a real server with MariaDB', 'nat-mysql', 'rs2', SERVER, 512],
  ['a host with a script', 'tun-docker', 'box', COMMANDED, 512],
  [
    'a real server with a script and a guest kernel',
    'tun-docker',
    'docker1',
    ['CHOWN', 'DAC_OVERRIDE', 'FOWNER', ...WIRES],
    512,
  ],
  [
    'a director with a script and a stock kernel under QEMU',
    'nat-masquerade',
    'lb',
    ['CHOWN', 'DAC_OVERRIDE', 'FOWNER', ...WIRES, 'SETGID', 'SETPCAP', 'SETUID'],
    640,
  ],
  ['a director with DPVS', 'dpvs-lips', 'lb', COMMANDED, 1412],
  ['a client attached to an external container', SUITE, 'client', ROOT, 512],
  ['a real server attached to an external container', SUITE, 'rs1', ROOT, 512],
];

/** Capability names by bit number (linux/capability.h). Higher bits are reported as numbers. */
const BITS = [
  ...['CHOWN', 'DAC_OVERRIDE', 'DAC_READ_SEARCH', 'FOWNER', 'FSETID', 'KILL', 'SETGID', 'SETUID', 'SETPCAP'],
  ...['LINUX_IMMUTABLE', 'NET_BIND_SERVICE', 'NET_BROADCAST', 'NET_ADMIN', 'NET_RAW'],
];

function capabilities(mask: string): string[] {
  const bits = BigInt(`0x${mask}`);
  return Array.from({ length: 64 }, (_, i) => i)
    .filter((i) => (bits >> BigInt(i)) & 1n)
    .map((i) => BITS[i] ?? String(i))
    .sort();
}

describe('effective container privileges', () => {
  const there = ALLOWED.filter(([, lab]) => [...LABS, SUITE].includes(lab));
  it.each(there)('%s has exactly the expected privileges', async (_what, lab, node, allowed, megabytes) => {
    const name = containerName(`rights-${lab}`, node);
    const { HostConfig: given, Mounts } = await docker.getContainer(name).inspect();
    const status = (await execIn(name, ['cat', '/proc/1/status', '/proc/self/status'])).stdout;
    const all = (field: string) =>
      [...status.matchAll(new RegExp(`^${field}:\\s+(\\S+)$`, 'gm'))].map((m) => m[1] ?? '');
    // Covers both PID 1 and processes started with exec.
    for (const set of ['CapBnd', 'CapPrm', 'CapEff'])
      for (const mask of all(set)) expect([set, capabilities(mask)]).toEqual([set, [...allowed].sort()]);
    expect(all('CapAmb').concat(all('CapInh')).flatMap(capabilities)).toEqual([]);
    expect([all('NoNewPrivs'), all('Seccomp')]).toEqual([
      ['1', '1'],
      ['2', '2'],
    ]);
    const guest = lab === SUITE ? guests.get(node ?? '') : undefined;
    const NetworkMode = guest === undefined ? 'none' : `container:${guest}`;
    expect(given).toMatchObject({ Privileged: false, NetworkMode, PidMode: '', UsernsMode: '', Binds: null });
    expect(['', 'private']).toContain(given.IpcMode);
    expect(given.SecurityOpt).toEqual(['no-new-privileges']);
    expect(given.PidsLimit).toBeGreaterThan(0);
    expect(given.PidsLimit).toBeLessThanOrEqual(1024);
    expect([given.Memory, given.MemorySwap]).toEqual(Array(2).fill(megabytes * 1024 * 1024));
    // The only mount is the volume with the fabric socket, which is read-only for nodes.
    expect(Mounts.map((m) => [m.Type, m.Destination, m.RW])).toEqual([['volume', '/wire', node === undefined]]);
    expect(
      (given.Devices ?? [])
        .map((d: { PathOnHost: string }) => d.PathOnHost)
        .filter((d: string) => d !== '/dev/net/tun'),
    ).toEqual([]);
  });
});

it('a node starts with the Linux default IPv4 sysctls regardless of host settings', async () => {
  const name = 'lvslab-test-own-network';
  const hardened = ['all.arp_ignore', 'default.rp_filter'].map((sysctl) => `net.ipv4.conf.${sysctl}`);
  const node = await docker.createContainer({
    name,
    Image: imageTag(NODE),
    Cmd: [...script('private-network'), 'sleep', 'infinity'],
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
    await expect.poll(async () => (await execIn(name, ['pgrep', 'sleep'])).code).toBe(0);
    expect((await execIn(name, ['sysctl', '-n', ...hardened])).stdout).toBe('0\n0\n');
  } finally {
    await node.remove({ force: true });
  }
});
