import * as z from 'zod';
import { ObservationError } from '../../core/errors/observation-error.ts';
import type { Link } from '../../core/model/lookup.ts';
import type { Device, LabNode } from '../../core/model/node.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import { KERNEL_MODULES, type NodeConfig } from './node-config.ts';

/** How often a bond checks the carrier of its slaves. */
const MIIMON_MS = 50;
/**
 * Bonding modes (ip-link(8)). With `lacp_rate fast`, the partner sends every second, so a dead link is detected in
 * three.
 */
const BOND_MODES = {
  0: 'balance-rr',
  1: 'active-backup',
  4: '802.3ad lacp_rate fast xmit_hash_policy layer3+4',
} as const;

/** Configures a node's bonds, VLANs, bridges and tunnels. These commands run before any link is up. */
export function buildDevicesConfig(node: LabNode): Pick<NodeConfig, 'modules' | 'ip'> {
  return {
    // Every kernel has bridges.
    modules: node.devices.flatMap(({ kind }) => (kind === 'bridge' ? [] : KERNEL_MODULES[kind])),
    ip: node.devices.flatMap((d) => [...buildCreateCommands(d), ...buildMtuCommands(d)]),
  };
}

/** Returns the `ip -batch` line that sets a link's MTU, or nothing for the default MTU. */
export function buildMtuCommands({ name, mtu }: Link): readonly string[] {
  return mtu === undefined ? [] : [`link set dev ${name} mtu ${mtu}`];
}

function buildCreateCommands(device: Device): string[] {
  const { name } = device;
  switch (device.kind) {
    case 'bond':
      return [
        `link add name ${name} address ${device.mac} type bond mode ${BOND_MODES[device.mode]} miimon ${MIIMON_MS}`,
        ...device.over.map((slave) => `link set dev ${slave} master ${name}`),
      ];
    case 'vlan':
      return [`link add link ${device.over[0]} name ${name} type vlan id ${device.id}`];
    case 'bridge':
      return [
        `link add name ${name} address ${device.mac} type bridge stp_state 0 forward_delay 0 mcast_snooping 0`,
        ...device.over.map((port) => `link set dev ${port} master ${name}`),
      ];
    case 'gre':
    case 'ipip':
      return [`link add name ${name} type ${device.kind} local ${device.local} remote ${device.remote}`];
  }
}

/** Returns whether a list of addresses in CIDR notation includes an address. */
export function includesAddress(assigned: readonly { readonly address: string }[], address: string): boolean {
  return assigned.some((h) => h.address.startsWith(`${address}/`));
}

export const SHOW_ADDRESSES_COMMAND: readonly string[] = ['ip', '-json', 'addr', 'show'];

const IP_ADDR_SCHEMA = z.array(
  z.object({
    ifname: z.string(),
    addr_info: z.array(z.object({ local: z.string(), prefixlen: z.number(), scope: z.string() })).optional(),
  }),
);

/**
 * Extracts the global addresses from the output of `SHOW_ADDRESSES_COMMAND`.
 * @throws ObservationError if the output is malformed.
 */
export function parseIpAddrOutput(json: string): readonly { readonly interface: string; readonly address: string }[] {
  const links = parseJsonWithSchema(IP_ADDR_SCHEMA, json);
  if (!links) throw new ObservationError('cannot parse the output of `ip -json addr show`');
  return links.flatMap((l) =>
    (l.addr_info ?? [])
      .filter((a) => a.scope === 'global')
      .map((a) => ({ interface: l.ifname, address: `${a.local}/${a.prefixlen}` })),
  );
}
