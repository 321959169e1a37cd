import type { Lab } from '../../model/lab.ts';
import { instancesOf, lipsOf } from '../../model/lookup.ts';
import type { LabNode, Lip } from '../../model/node.ts';
import type { Service } from '../../model/service.ts';
import { modes } from '../../modes/index.ts';
import { script } from '../../shell.ts';
import type { ConfigBlock } from '../blocks.ts';
import { addressText } from '../keepalived-conf.ts';
import type { KeepalivedDialect } from '../keepalived-dialect.ts';
import { methodFor } from '../methods.ts';
import { keptServices } from './commands.ts';
import { isVirtio, openPorts, portNamed } from './ports.ts';

/** The track script that lets VRRP instances detect a dead or hung DPVS. */
const ALIVE = 'dpvs_is_alive';

/**
 * No script is needed when DPVS owns the NICs: keepalived sends through the KNI device, which only works while DPVS is
 * running.
 */
function aliveScripts(node: LabNode): readonly string[] {
  return isVirtio(node) ? [] : [ALIVE];
}

function aliveBlock(node: LabNode): ConfigBlock {
  const ports = openPorts(node);
  return [
    `vrrp_script ${ALIVE}`,
    [`script "${script('dpvs-alive', '1', ...ports).join(' ')}"`, 'interval 1', 'timeout 2'],
  ];
}

/** Returns a service's `virtual_server_group` name, such as `192.168.100.254-80`. */
function groupOf({ vip, port, protocol }: Service): string {
  return `${vip}-${port}${protocol === 'udp' ? '-udp' : ''}`;
}

/** A `local_address_group`, shared by all services with the same LIPs. */
interface LipGroup {
  readonly name: string;
  readonly lips: readonly Lip[];
}

/** Returns one group for each distinct set of LIPs among the services that keepalived manages. */
function lipGroups(lab: Lab, node: LabNode): readonly LipGroup[] {
  const sets = keptServices(lab).flatMap((s) => (modes[s.mode].needsLips ? [lipsOf(node, s)] : []));
  return sets
    .filter((lips, i) => sets.findIndex((other) => sameLips(other, lips)) === i)
    .map((lips, i) => ({ name: `laddr_g${i + 1}`, lips }));
}

function sameLips(a: readonly Lip[], b: readonly Lip[]): boolean {
  return a.length === b.length && a.every(({ address }, i) => address === b[i]?.address);
}

/** Prefixes of the statements that only DPVS's keepalived accepts. */
export const OWN_STATEMENTS = [
  'local_address_group',
  'laddr_group_name',
  'dpdk_interface',
  'lb_kind FNAT',
  'lvs_method FNAT',
];

/** The keepalived.conf syntax of DPVS's keepalived fork (DPVS tutorial, Full-NAT with Keepalived). */
export const DIALECT: KeepalivedDialect = {
  globals: () => [],
  blocks: (lab, node) => [
    ...lipGroups(lab, node).map(
      ({ name, lips }): ConfigBlock => [
        `local_address_group ${name}`,
        lips.map((lip) => `${lip.address} ${portNamed(node, lip.interface)}`),
      ],
    ),
    ...(instancesOf(lab, node).length > 0 ? aliveScripts(node).map(() => aliveBlock(node)) : []),
  ],
  tracks: aliveScripts,
  interface: (node, device) => [`interface ${device}`, `dpdk_interface ${portNamed(node, device)}`],
  address: (address) => addressText(address),
  notify: () => undefined,
  server: (_, service) => ({
    before: [[`virtual_server_group ${groupOf(service)}`, [`${service.vip} ${service.port}`]]],
    head: `group ${groupOf(service)}`,
  }),
  balancing: (lab, node, service) => [
    `lb_algo ${service.scheduler}`,
    `lb_kind ${methodFor(modes[service.mode].wire).keepalived}`,
    ...(modes[service.mode].needsLips
      ? lipGroups(lab, node)
          .filter(({ lips }) => sameLips(lips, lipsOf(node, service)))
          .map(({ name }) => `laddr_group_name ${name}`)
      : []),
  ],
  // Per-server modes are rejected during validation.
  forwarding: () => [],
};
