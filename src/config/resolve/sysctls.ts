import { getLinks, type Link } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { isBuiltInDeviceName } from '../../nodes/kernels/device-names.ts';
import type { Resolver } from './resolver.ts';

/** Matches a per-device sysctl and captures the device name. The last component has no dot or slash (sysctl(8)). */
const DEVICE_SYSCTL = /^net[./]ipv[46][./](?:conf|neigh)[./](.+)[./]\w+$/;
/** Matches the per-device, IPVS and IP sysctls that take a single 32-bit integer. */
const INTEGER_SYSCTL =
  /^net[./]ipv[46][./](?:(?:conf|neigh)[./].+[./](?!stable_secret$)|vs[./](?!(?:sync_threshold|est_cpulist)$)|(?:ip_forward|ip_nonlocal_bind|bindv6only)$)/;
const INT32_LIMIT = 2 ** 31;

/** Resolves a node's sysctls. Reports unknown devices and values that the kernel would reject. */
export function resolveSysctls(
  resolver: Resolver,
  { name: node, ...links }: Pick<LabNode, 'name' | 'interfaces' | 'devices'>,
): Readonly<Record<string, string>> {
  const sysctls = Object.entries(resolver.raw.nodes[node]?.sysctls ?? {}).map(
    ([name, value]) => [name, String(value)] as const,
  );
  const devices = getLinks(links).map((l: Link) => l.name);
  for (const [name, value] of sysctls) {
    const path = ['nodes', node, 'sysctls', name];
    const device = DEVICE_SYSCTL.exec(name)?.[1];
    if (
      device !== undefined &&
      !isBuiltInDeviceName(device) &&
      !devices.includes(device) &&
      !resolver.isIncomplete('segments')
    )
      resolver.reportError(path, `"${node}" has no device "${device}"; it has ${devices.join(', ')}`, 'key');
    const number = Number(value);
    if (
      INTEGER_SYSCTL.test(name) &&
      !(Number.isInteger(number) && number >= -INT32_LIMIT && number < INT32_LIMIT && value.trim() !== '')
    )
      resolver.reportError(
        path,
        `expected an integer from ${-INT32_LIMIT} to ${INT32_LIMIT - 1}, not ${value || 'nothing'}`,
      );
  }
  return Object.fromEntries(sysctls);
}
