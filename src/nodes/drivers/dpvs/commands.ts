import { addsAddressWithDpip } from '../../../core/model/dpvs.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { getAddressFamily, getForwardingMode, getServiceLips } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { modes } from '../../../core/modes/index.ts';
import { formatEndpoint, formatNetmask } from '../../../core/net/cidr.ts';
import { scriptCommand } from '../../../core/util/shell.ts';
import { LATE_SETUP_FILES, readFileText } from '../../base/node-config.ts';
import type { ServerCommandBuilder } from '../ipvsadm.ts';
import { PROTOCOL_OPTIONS } from '../ipvsadm.ts';
import { getForwardingMethod } from '../methods.ts';
import { buildNetworkCommands, buildRouteCommands } from './network.ts';
import { ACCESS_LISTS, buildIpsetCommands, listAccessEntries, listServiceOptions } from './options.ts';
import { getDpvsPort, isManagedByKeepalived } from './scope.ts';
import { buildDpvsSnatCommands } from './snat.ts';

type Command = readonly string[];

/** Marks a command that may fail, for dpvs-setup.sh. */
const IGNORE_ERRORS = '-';

/** How ipvsadm adds an entry to each list. */
const ACCESS_LIST_ARGS = { deny: { command: '-U', option: '-k' }, allow: { command: '-O', option: '-2' } };

/** Returns the ipvsadm arguments that identify a service. */
function toServiceArgs({ protocol, vip, port }: VirtualService): Command {
  return [PROTOCOL_OPTIONS[protocol], formatEndpoint(vip, port)];
}

/** The port is always included, because DPVS would default to port 0. */
export const buildDpvsServerCommand: ServerCommandBuilder = (action, service, realServer, weight) => {
  const { address, port, limit } = realServer;
  const command = ['ipvsadm', action, ...toServiceArgs(service), '-r', formatEndpoint(address, port)];
  if (weight === undefined) return command;
  const { option } = getForwardingMethod(modes[getForwardingMode(service, realServer)].forwardingPath);
  return [...command, option, '-w', String(weight), ...(limit ? ['-x', String(limit.upper)] : [])];
};

/** Builds the commands that add a service, its real servers and its LIPs, following the DPVS tutorial. */
function buildServiceCommands(lab: Lab, node: LabNode, service: VirtualService): readonly Command[] {
  const { scheduler, persistence, vip, realServers } = service;
  const lips = modes[service.mode].needsLips ? getServiceLips(node, service) : [];
  const target = toServiceArgs(service);
  const family = getAddressFamily(vip);
  const options = [
    ...(persistence ? ['-p', String(Math.ceil(persistence.timeoutMs / 1000))] : []),
    ...(persistence && persistence.mask < (family === 4 ? 32 : 128)
      ? ['-M', formatNetmask(persistence.mask, family)]
      : []),
    ...listServiceOptions(service).flatMap((option) => option.args),
  ];
  return [
    ['ipvsadm', '-A', ...target, '-s', scheduler, ...options],
    ...realServers.map((r) => buildDpvsServerCommand('-a', service, r, r.weight)),
    ...lips.map((l) => ['ipvsadm', '--add-laddr', '-z', l.address, ...target, '-F', getDpvsPort(node, l.interface)]),
    ...ACCESS_LISTS.flatMap((list) => {
      const { command, option } = ACCESS_LIST_ARGS[list];
      return listAccessEntries(lab, service, list).map((entry) => ['ipvsadm', command, ...target, option, entry]);
    }),
  ];
}

/**
 * Builds the commands that configure a freshly started DPVS as a director, following the DPVS tutorial. A custom
 * keepalived.conf sets up all services and SNAT rules itself. A manual director starts empty, and gets addresses only if
 * its script adds none.
 */
export function buildDpvsSetupCommands(lab: Lab, node: LabNode): readonly Command[] {
  const script = node.setup ? [['bash', '-Eeu', ...scriptCommand('setup', LATE_SETUP_FILES.script)]] : [];
  if (node.manual) {
    const lacksAddresses = node.setup && !addsAddressWithDpip(readFileText(node.setup));
    if (lacksAddresses) return [...buildNetworkCommands(lab, node), ...script];
    // The script may have added the same routes.
    return [...script, ...buildRouteCommands(lab, node).map((command) => [IGNORE_ERRORS, ...command])];
  }
  const services = lab.services.filter((s) => !isManagedByKeepalived(lab, s));
  const table = [
    ...services.flatMap((service) => buildServiceCommands(lab, node, service)),
    ...buildDpvsSnatCommands(lab.snat, node),
  ];
  return [
    ...buildNetworkCommands(lab, node),
    ...lab.services.flatMap((service) => buildIpsetCommands(lab, service)),
    // SNAT rules for hosts on the same network map to the same service.
    ...(node.keepalived ? [] : new Map(table.map((command) => [command.join(' '), command])).values()),
    ...script,
  ];
}
