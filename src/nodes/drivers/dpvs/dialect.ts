import type { Lab } from '../../../core/model/lab.ts';
import { getNodeVrrpInstances, getServiceLips } from '../../../core/model/lookup.ts';
import type { LabNode, Lip } from '../../../core/model/node.ts';
import type { Service } from '../../../core/model/service.ts';
import { modes } from '../../../core/modes/index.ts';
import { scriptCommand } from '../../../core/util/shell.ts';
import { formatKeepalivedAddress } from '../../keepalived/conf.ts';
import type { ConfigBlock } from '../../keepalived/config-blocks.ts';
import type { KeepalivedDialect } from '../../keepalived/dialect.ts';
import { getForwardingMethod } from '../methods.ts';
import { getKeepalivedServices } from './commands.ts';
import { getActiveDpvsPorts, getDpvsPortByLinkName, isVirtio } from './ports.ts';

/** The track script that lets VRRP instances detect a dead or hung DPVS. */
const LIVENESS_SCRIPT = 'dpvs_is_alive';

/**
 * No script is needed when DPVS owns the NICs: keepalived sends through the KNI device, which only works while DPVS is
 * running.
 */
function getLivenessScripts(node: LabNode): readonly string[] {
  return isVirtio(node) ? [] : [LIVENESS_SCRIPT];
}

function buildLivenessBlock(node: LabNode): ConfigBlock {
  const ports = getActiveDpvsPorts(node);
  return [
    `vrrp_script ${LIVENESS_SCRIPT}`,
    [`script "${scriptCommand('dpvs-alive', '1', ...ports).join(' ')}"`, 'interval 1', 'timeout 2'],
  ];
}

/** Returns a service's `virtual_server_group` name, such as `192.168.100.254-80`. */
function getServerGroupName({ vip, port, protocol }: Service): string {
  return `${vip}-${port}${protocol === 'udp' ? '-udp' : ''}`;
}

/** A `local_address_group`, shared by all services with the same LIPs. */
interface LipGroup {
  readonly name: string;
  readonly lips: readonly Lip[];
}

/** Returns one group for each distinct set of LIPs among the services that keepalived manages. */
function buildLipGroups(lab: Lab, node: LabNode): readonly LipGroup[] {
  const sets = getKeepalivedServices(lab).flatMap((s) => (modes[s.mode].needsLips ? [getServiceLips(node, s)] : []));
  return sets
    .filter((lips, i) => sets.findIndex((other) => sameLips(other, lips)) === i)
    .map((lips, i) => ({ name: `laddr_g${i + 1}`, lips }));
}

function sameLips(a: readonly Lip[], b: readonly Lip[]): boolean {
  return a.length === b.length && a.every(({ address }, i) => address === b[i]?.address);
}

/** Prefixes of the statements that only DPVS's keepalived accepts. */
export const DPVS_ONLY_STATEMENTS = [
  'local_address_group',
  'laddr_group_name',
  'dpdk_interface',
  'lb_kind FNAT',
  'lvs_method FNAT',
];

/** The keepalived.conf syntax of DPVS's keepalived fork (DPVS tutorial, Full-NAT with Keepalived). */
export const DPVS_DIALECT: KeepalivedDialect = {
  globals: () => [],
  blocks: (lab, node) => [
    ...buildLipGroups(lab, node).map(
      ({ name, lips }): ConfigBlock => [
        `local_address_group ${name}`,
        lips.map((lip) => `${lip.address} ${getDpvsPortByLinkName(node, lip.interface)}`),
      ],
    ),
    ...(getNodeVrrpInstances(lab, node).length > 0 ? getLivenessScripts(node).map(() => buildLivenessBlock(node)) : []),
  ],
  trackedScripts: getLivenessScripts,
  interface: (node, device) => [`interface ${device}`, `dpdk_interface ${getDpvsPortByLinkName(node, device)}`],
  address: (address) => formatKeepalivedAddress(address),
  notify: () => undefined,
  server: (_, service) => ({
    before: [[`virtual_server_group ${getServerGroupName(service)}`, [`${service.vip} ${service.port}`]]],
    head: `group ${getServerGroupName(service)}`,
  }),
  balancing: (lab, node, service) => [
    `lb_algo ${service.scheduler}`,
    `lb_kind ${getForwardingMethod(modes[service.mode].forwardingPath).keepalived}`,
    ...(modes[service.mode].needsLips
      ? buildLipGroups(lab, node)
          .filter(({ lips }) => sameLips(lips, getServiceLips(node, service)))
          .map(({ name }) => `laddr_group_name ${name}`)
      : []),
  ],
  // Per-server modes are rejected during validation.
  forwarding: () => [],
};
