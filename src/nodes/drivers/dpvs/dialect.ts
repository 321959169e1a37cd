import type { Lab } from '../../../core/model/lab.ts';
import { getNodeVrrpInstances, getServiceLips, getVrrpMember } from '../../../core/model/lookup.ts';
import type { LabNode, Lip } from '../../../core/model/node.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import type { VrrpInstance } from '../../../core/model/vrrp.ts';
import { modes } from '../../../core/modes/index.ts';
import { scriptCommand } from '../../../core/util/shell.ts';
import { formatKeepalivedAddress } from '../../keepalived/conf.ts';
import type { ConfigBlock, KeepalivedDialect } from '../../keepalived/dialect.ts';
import type { KeepalivedScript } from '../../keepalived/scripts.ts';
import { getForwardingMethod, getHashFlags } from '../methods.ts';
import { ACCESS_LISTS, getAccessListName, listAccessEntries, listServiceOptions } from './options.ts';
import { getDpvsPort, getKeepalivedServices, isVirtio } from './scope.ts';

/** The track script that lets VRRP instances detect a dead or hung DPVS. */
const LIVENESS_SCRIPT = 'dpvs_is_alive';

/**
 * No script is needed when DPVS owns the NICs: keepalived sends through the KNI device, which only works while DPVS is
 * running.
 */
function getLivenessScripts(node: LabNode): readonly string[] {
  return isVirtio(node) ? [] : [LIVENESS_SCRIPT];
}

/** The script ignores the state of the ports, because the instances decide which links they track. */
const LIVENESS_BLOCK: ConfigBlock = [
  `vrrp_script ${LIVENESS_SCRIPT}`,
  [`script "${scriptCommand('dpvs-alive', '1').join(' ')}"`, 'interval 1', 'timeout 2'],
];

/** keepalived adds an address without a port pool, which SNAT needs (dpvs_fill_addrconf in vrrp_ipaddress.c). */
function buildSnatPoolScript(lab: Lab, node: LabNode, instance: VrrpInstance): KeepalivedScript | undefined {
  const port = getDpvsPort(node, getVrrpMember(instance, node.name).device);
  const commands = instance.addresses
    .filter(({ address }) => lab.snat.some((rule) => rule.to === address))
    .map(({ address, prefix }) => `${address}/${prefix} dev ${port}`)
    .flatMap((address) => [`dpip addr del ${address}`, `dpip addr add ${address} sapool`]);
  if (commands.length === 0) return undefined;
  return {
    path: `/lab/scripts/notify.${instance.name}.sh`,
    command: ['[ "$3" = MASTER ] || exit 0', ...commands].join('\n'),
  };
}

/** The keyword with which a `virtual_server` refers to each kind of address group. */
const ACCESS_GROUP_KEYWORDS = { deny: 'daddr_group_name', allow: 'waddr_group_name' };

function listAccessGroups(lab: Lab, service: VirtualService) {
  return ACCESS_LISTS.filter((list) => service[list]).map((list) => {
    const name = getAccessListName(lab, service, list);
    const block: ConfigBlock = [`${list}_address_group ${name}`, listAccessEntries(lab, service, list)];
    return { block, reference: `${ACCESS_GROUP_KEYWORDS[list]} ${name}` };
  });
}

/** Returns a service's `virtual_server_group` name, such as `192.168.100.254-80`. */
function getServerGroupName({ vip, port, protocol }: VirtualService): string {
  return `${vip}-${port}${protocol === 'tcp' ? '' : `-${protocol}`}`;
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

/** Prefixes of the statements that need DPVS's keepalived. An address group has no effect until a service refers to it. */
export const DPVS_ONLY_STATEMENTS = [
  'laddr_group_name',
  'daddr_group_name',
  'waddr_group_name',
  'dpdk_interface',
  'syn_proxy',
  'establish_timeout',
  'proxy_protocol',
  'expire_quiescent_conn',
  'virtual_server match',
  'lb_algo conhash',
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
        lips.map((lip) => `${lip.address} ${getDpvsPort(node, lip.interface)}`),
      ],
    ),
    ...getKeepalivedServices(lab).flatMap((service) => listAccessGroups(lab, service).map(({ block }) => block)),
    ...(getNodeVrrpInstances(lab, node).length > 0 ? getLivenessScripts(node).map(() => LIVENESS_BLOCK) : []),
  ],
  trackedScripts: getLivenessScripts,
  interface: (node, device) => [`interface ${device}`, `dpdk_interface ${getDpvsPort(node, device)}`],
  address: (address) => formatKeepalivedAddress(address),
  notify: buildSnatPoolScript,
  server: (_, service) => ({
    before: [[`virtual_server_group ${getServerGroupName(service)}`, [`${service.vip} ${service.port}`]]],
    head: `group ${getServerGroupName(service)}`,
  }),
  balancing: (lab, node, service) => [
    `lb_algo ${service.scheduler}`,
    ...getHashFlags(service),
    `lb_kind ${getForwardingMethod(modes[service.mode].forwardingPath).keepalived}`,
    ...(modes[service.mode].needsLips
      ? buildLipGroups(lab, node)
          .filter(({ lips }) => sameLips(lips, getServiceLips(node, service)))
          .map(({ name }) => `laddr_group_name ${name}`)
      : []),
    ...listServiceOptions(service).flatMap((option) => option.keepalived ?? []),
    ...listAccessGroups(lab, service).map(({ reference }) => reference),
  ],
  forwarding: ({ mode }) => [`lvs_method ${getForwardingMethod(modes[mode].forwardingPath).keepalived}`],
};
