// Asks a director's IPVS table whether it has the service, its real servers and their forwarding method.

import type { Lab } from '../../core/model/lab.ts';
import { getForwardingMode, getNode, getRealServerName } from '../../core/model/lookup.ts';
import type { RealServer } from '../../core/model/service.ts';
import { formatEndpoint, isInNetwork, isLoopback, parseAddress } from '../../core/net/cidr.ts';
import { listLines } from '../../programs/common/lines.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import { findAnyTableEntry, findRealServerRow, findTableEntry } from '../../programs/drivers/table-entry.ts';
import type { Suspect } from './causes.ts';
import { askHealthCheck, askRemoval } from './health-checks.ts';
import type { Incident } from './incident.ts';
import { askQuorumCommand } from './sessions.ts';
import { askTableScripts } from './table-scripts.ts';

/** Does the table have the service and its real servers? If not, what do the health checks say? */
export function askTable(incident: Incident, node: string): readonly Suspect[] {
  const { service } = incident;
  if (!service) return [];
  const configured = incident.findSuspects([node], 'service', 'program');
  const table = incident.readTable(node);
  if (!table || !incident.snapshots.has(node)) return configured;
  const entry = findTableEntry(table, service)?.entry;
  const blame = (text: string, ...keywords: readonly string[]): Suspect => ({ cause: 'service', node, text, keywords });
  if (!entry && service.suspends === 'table') return configured;
  if (!entry)
    return [
      ...askTableScripts(incident, node),
      ...configured,
      blame(`the table has no virtual server ${formatEndpoint(service.vip, service.port)}`, 'ipvsadm -'),
    ];

  const askAbsentServer = (server: RealServer): readonly Suspect[] => {
    const endpoint = formatEndpoint(server.address, server.port);
    const hasPortZero = entry.realServers.some(({ address, port }) => address === server.address && port === 0);
    if (hasPortZero && !service.entry) {
      const hint = `give it its port, as in \`-r ${endpoint}\``;
      return [{ ...blame(`the real server ${server.address} has port 0`, server.address), hint }];
    }
    const isListed = findRealServerRow(entry, server) !== undefined;
    const text = isListed
      ? describeLostWeight(incident.lab, node, service.name, server)
      : `the table has no real server ${endpoint}`;
    const absence = blame(text, server.address);
    return [...askHealthCheck(incident, node, server), ...configured, absence];
  };
  const working = service.realServers.filter((server) => !incident.isFaulty(server.node));
  const absent = working.filter((server) => server.weight > 0 && !findRealServerRow(entry, server)?.weight);
  const answers = [...askMark(incident, node), ...absent.flatMap(askAbsentServer)];
  if (working.length > 0 && working.every(({ weight }) => weight === 0)) {
    const repair = { pattern: '^weight 0$', replacement: 'weight 1' };
    answers.push({ ...blame('every real server has weight 0', 'weight 0'), repair });
  }
  const hasDeadServer = service.realServers.some((one) => !working.includes(one) && findRealServerRow(entry, one));
  if (hasDeadServer || working.length === 0) answers.push(...askRemoval(incident, node));
  return [...answers, ...incident.findSuspects([node], 'translation')];
}

/** Describes a server whose weight is 0 in a director's table. It cites a file only if that has the expected weight. */
function describeLostWeight({ sourceMap }: Lab, node: string, service: string, server: RealServer): string {
  const definitions = sourceMap?.items.filter((item) => item.kind === 'server' && item.node === node);
  const definition = definitions?.find((item) => item.server === server.node && item.services.includes(service));
  const file = sourceMap?.files.find(({ path }) => path === definition?.file);
  const block = listLines(file?.lines.join('\n') ?? '').filter(({ parent }) => parent?.number === definition?.line);
  const hasWeight = block.some(({ text }) => text === `weight ${server.weight}`);
  const contrast = hasWeight ? `; ${file?.path} says ${server.weight}` : ` instead of ${server.weight}`;
  return `${getRealServerName(server)} has weight 0${contrast}`;
}

/** Does the table translate the requests to a loopback address? ip_vs_nat_xmit drops those that come from another machine. */
export function askLoopbackTranslation(incident: Incident, node: string): readonly Suspect[] {
  const { target, directors } = incident;
  const askDirector = (director: string): readonly Suspect[] => {
    const table = incident.readTable(director);
    const rows = (table && target && findAnyTableEntry(table, target)?.realServers) || [];
    const row = rows.find(({ address, loopback = address, forward, weight }) => {
      const parsed = parseAddress(loopback);
      return parsed && isLoopback(parsed) && forward === 'Masq' && weight > 0;
    });
    if (!row) return [];
    const address = row.loopback ?? row.address;
    const text = `the table forwards to ${address} with NAT, and the kernel drops such requests from other machines`;
    const hint = `replace ${address} with the director's own address`;
    const hasDefaultScheduler = incident.readLog(director).some((line) => line.includes('no scheduler set'));
    const evidence = hasDefaultScheduler
      ? 'Without lb_algo, this keepalived uses wlc; an old version may create no virtual server, which hides the error'
      : undefined;
    // Direct routing delivers a request locally as it is, so it cannot change the port.
    const pattern = `^real_server ${address.replaceAll('.', '\\.')} ${row.port} ?\\{$`;
    const repair = row.port === target?.port && { pattern, replacement: 'lvs_method DR', keepsLine: true as const };
    const keywords = ['_server', address];
    return [{ cause: 'forwarding-method', node: director, text, keywords, hint, evidence, ...(repair && { repair }) }];
  };
  const own = askDirector(node);
  // The other directors would fail in the same way after a failover.
  return own.length > 0 ? [...own, ...directors.filter((other) => other !== node).flatMap(askDirector)] : [];
}

/** Was the table still empty when a request arrived, although it has its real servers by now? */
export function askEarlierTable(incident: Incident, node: string, timeUs: number | undefined): readonly Suspect[] {
  const { service, healedFault } = incident;
  if (!service || healedFault?.node !== node) return [];
  const hasServer = (atUs?: number) => {
    const table = incident.readTable(node, atUs);
    return table && findTableEntry(table, service)?.entry.realServers.some(({ weight }) => weight > 0);
  };
  if (hasServer(timeUs) || !hasServer()) return [];
  return [...askQuorumCommand(incident, node, service.vip), blameEmptyTable(node)];
}

export function blameEmptyTable(node: string): Suspect {
  const text =
    'the traffic returns while the table is empty, because the health checks have not yet restored a real server';
  const hint = 'delay the return until then, as with quorum_up, or preempt_delay with `state BACKUP`';
  return { cause: 'service', node, text, keywords: ['delay_loop'], hint };
}

export function blameEmptyBackend(node: string): Suspect {
  const text = 'the traffic returns before the health checks of the proxy have restored a server';
  const hint = 'delay the return until then, as with preempt_delay, which needs `state BACKUP`';
  return { cause: 'backend', node, text, hint };
}

/** A rule whose mark comes from the packet, its connection or a map. It may be that of any service. */
const COMPUTED_MARK = 'mark set [^\\d ]|--restore-mark|-j HMARK';

/** Does a rule give the requests the mark of their service? */
function askMark({ snapshots, service }: Incident, node: string): readonly Suspect[] {
  const output = snapshots.get(node)?.output;
  if (!output || service?.entry?.kind !== 'mark') return [];
  const { vip, port } = service;
  const { mark } = service.entry;
  const setsMark = new RegExp(`mark (set )?(${mark}|0x0*${mark.toString(16)})\\b|${COMPUTED_MARK}`);
  const rules = [output.filters, output.iptables, output.nftables]
    .join('\n')
    .split('\n')
    .filter((line) => setsMark.test(line));
  const covers = (rule: string) => {
    const ports = /dports? \{? ?([\d, ]+)[} ]/.exec(rule)?.[1]?.split(',').map(Number) ?? [port];
    return ports.includes(port) && isInNetwork(vip, / -d (\S+)/.exec(rule)?.[1] ?? `${vip}/0`);
  };
  if (rules.some(covers)) return [];
  const text = `no firewall rule or tc filter sets mark ${mark} for ${formatEndpoint(vip, port)}`;
  return [{ cause: 'mark', node, text, keywords: ['mark'] }];
}

/** Finds the real servers that have the wrong forwarding method in a director's table. */
export function askForwardingMethod(incident: Incident, node: string): readonly Suspect[] {
  const { lab, service } = incident;
  const table = incident.readTable(node);
  const entry = table && service && findTableEntry(table, service)?.entry;
  if (!entry) return [];
  const driver = getDriver(getNode(lab, node));
  return service.realServers.flatMap((server): Suspect[] => {
    const expected = driver.getExpectedEntry({ ...service, mode: getForwardingMode(service, server) }).forward;
    const actual = findRealServerRow(entry, server)?.forward ?? expected;
    const text = `the table forwards to ${server.address} with ${actual} instead of ${expected} (lb_kind)`;
    return actual === expected ? [] : [{ cause: 'forwarding-method', node, text }];
  });
}
