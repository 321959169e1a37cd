import { alwaysThere } from '../kernels/device-names.ts';
import { type Link, linksOf } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Resolver } from './resolver.ts';

/** Matches a per-device sysctl and captures the device name. The last component has no dot or slash (sysctl(8)). */
const OF_DEVICE = /^net[./]ipv[46][./](?:conf|neigh)[./](.+)[./]\w+$/;
/** Matches the per-device, IPVS and IP sysctls that take a single 32-bit integer. */
const INTEGER =
  /^net[./]ipv[46][./](?:(?:conf|neigh)[./].+[./](?!stable_secret$)|vs[./](?!(?:sync_threshold|est_cpulist)$)|(?:ip_forward|ip_nonlocal_bind|bindv6only)$)/;
const MOST = 2 ** 31;

/** Resolves a node's sysctls. Reports unknown devices and values that the kernel would reject. */
export function resolveSysctls(
  r: Resolver,
  { name: node, ...links }: Pick<LabNode, 'name' | 'interfaces' | 'devices'>,
): Readonly<Record<string, string>> {
  const all = Object.entries(r.raw.nodes[node]?.sysctls ?? {}).map(([name, value]) => [name, String(value)] as const);
  const devices = linksOf(links).map((l: Link) => l.name);
  for (const [name, value] of all) {
    const path = ['nodes', node, 'sysctls', name];
    const device = OF_DEVICE.exec(name)?.[1];
    if (device !== undefined && !alwaysThere(device) && !devices.includes(device) && !r.incomplete('segments'))
      r.wrong(path, `"${node}" has no device "${device}"; it has ${devices.join(', ')}`, 'key');
    const number = Number(value);
    if (INTEGER.test(name) && !(Number.isInteger(number) && number >= -MOST && number < MOST && value.trim() !== ''))
      r.wrong(path, `expected an integer from ${-MOST} to ${MOST - 1}, not ${value || 'nothing'}`);
  }
  return Object.fromEntries(all);
}
