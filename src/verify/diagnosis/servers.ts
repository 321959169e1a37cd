// Asks a director's table, its health checks and its proxy about their servers.

import { pinsClientsToDeadServers } from '../../cluster/faults/server-effects.ts';
import {
  findEgressLink,
  findNodeByAddress,
  getForwardingMode,
  getNode,
  hasAddress,
  isDirector,
  parseRealServerKey,
} from '../../core/model/lookup.ts';
import type { BlackBoxService, RealServer } from '../../core/model/service.ts';
import { formatEndpoint, isInNetwork } from '../../core/net/cidr.ts';
import type { TcpPacket } from '../../core/net/packet.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import { findRealServerRow, findTableEntry } from '../../programs/drivers/table-entry.ts';
import { getProgramTitle } from '../../programs/index.ts';
import { MAX_TRANSIT_US, opensFlow, traceRequest } from '../analysis/hops.ts';
import { findOpenFailures, isFailureOf, listCurrentEvents, listEvents } from '../analysis/logs.ts';
import { formatStatus } from '../analysis/responses.ts';
import { getDestinationEndpoint, getSourceEndpoint } from '../analysis/traffic.ts';
import type { Suspect } from './causes.ts';
import { askFilters } from './filters.ts';
import type { Incident } from './incident.ts';
import { askNode, blameRoute } from './questions.ts';

/** Does the table have the service and its real servers? If not, what do the health checks say? */
export function askTable(incident: Incident, node: string): readonly Suspect[] {
  const { service } = incident;
  if (!service) return [];
  const configured = incident.findSuspects([node], 'service', 'program');
  const table = incident.readTable(node);
  if (!table || !incident.snapshots.has(node)) return configured;
  const entry = findTableEntry(table, service)?.entry;
  const blame = (text: string): Suspect => ({ cause: 'service', node, text });
  if (!entry && service.suspends === 'table') return configured;
  if (!entry)
    return [...configured, blame(`the table has no virtual server ${formatEndpoint(service.vip, service.port)}`)];
  const working = service.realServers.filter((server) => !incident.isFaulty(server.node));
  const absent = working.filter((server) => server.weight > 0 && !findRealServerRow(entry, server)?.weight);
  const answers = absent.flatMap((server) => {
    const other = entry.realServers.find(({ address, port }) => address === server.address && port === 0);
    const endpoint = formatEndpoint(server.address, server.port);
    if (other && !service.entry)
      return {
        ...blame(`the real server ${server.address} has port 0`),
        hint: `give it its port, as in \`-r ${endpoint}\``,
      };
    return [
      ...askHealthCheck(incident, node, server),
      ...configured,
      blame(`the table has no real server ${endpoint} with a weight above 0`),
    ];
  });
  if (working.length > 0 && working.every(({ weight }) => weight === 0))
    answers.push({ ...blame('every real server has weight 0'), keywords: ['weight 0'] });
  const hasDeadServer = service.realServers.some(
    (server) => !working.includes(server) && findRealServerRow(entry, server),
  );
  return [
    ...askMark(incident, node),
    ...answers,
    ...(hasDeadServer || working.length === 0 ? askRemoval(incident, node) : []),
    ...incident.findSuspects([node], 'translation'),
  ];
}

/** Does a rule give the requests the mark of their service? */
function askMark({ snapshots, service }: Incident, node: string): readonly Suspect[] {
  const output = snapshots.get(node)?.output;
  if (!output || service?.entry?.kind !== 'mark') return [];
  const {
    entry: { mark },
    vip,
    port,
  } = service;
  const setsMark = new RegExp(`mark (set )?(${mark}|0x0*${mark.toString(16)})\\b`);
  const rules = [output.filters, output.iptables || output.nftables]
    .join('\n')
    .split('\n')
    .filter((line) => setsMark.test(line));
  const covers = (rule: string) => {
    const ports = /dports? \{? ?([\d, ]+)[} ]/.exec(rule)?.[1]?.split(',').map(Number) ?? [port];
    return ports.includes(port) && isInNetwork(vip, / -d (\S+)/.exec(rule)?.[1] ?? `${vip}/0`);
  };
  if (rules.some(covers)) return [];
  const text = `no firewall rule or tc filter sets mark ${mark} for ${formatEndpoint(vip, port)}`;
  return [
    {
      cause: 'mark',
      node,
      text,
      keywords: ['mark'],
      evidence: rules[0] && `Its rule is "${rules[0].replace(/^\S*\s+/, '')}"`,
    },
  ];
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

/** Why does the health check of a working server fail? */
export function askHealthCheck(incident: Incident, node: string, server: RealServer): readonly Suspect[] {
  const { service, failure } = incident;
  const message = incident
    .readLog(node)
    .findLast((line) => line.includes(`[${server.address}]`) && /fail|error|timed out/.test(line));
  // With alpha, keepalived logs nothing about a server whose health check has never passed.
  if (!service?.health || (!message && !service.alpha && !failure.id.startsWith('health.'))) return [];
  const [difference] = incident.findSuspects([node], 'health-check-port');
  const port = Number(
    difference?.setting?.value ??
      service.health.port ??
      findAttempt(incident, node, server.address)?.dstPort ??
      server.port,
  );
  const usesTcp = ['tcp', 'http', 'ssl'].includes(service.health.probe.kind) || service.protocol === 'tcp';
  const lost = usesTcp
    ? followToServer(incident, node, server.address, port)
    : incident.findSuspects([server.node], 'program');
  const text = `health checks use port ${port} (connect_port), where nothing listens`;
  const failed = `the health check of ${formatEndpoint(server.address, port)} fails`;
  const status = findLastStatus(incident, node, server.address, port);
  const accepted =
    service.health.probe.kind === 'http' ? service.health.probe.pages.map((page) => page.status ?? 200) : [];
  const isRejected = status !== undefined && (status >= 300 || !accepted.includes(status));
  const keyword =
    status === 404 ? 'path ' : { http: 'status_code', misc: 'misc_path' }[service.health.probe.kind as string];
  const answers: readonly Suspect[] = [
    ...(lost[0]?.cause === 'listener' && port !== server.port
      ? [{ cause: 'health-check-port', node, text, keywords: [`port ${port}`] } as const]
      : lost),
    ...incident.findSuspects([node], 'health-check', 'health-check-port', 'health-status', 'translation'),
    ...(message
      ? [
          {
            cause: 'health-check',
            node,
            text: isRejected ? `${failed}: it gets the status ${status}` : failed,
            keywords: [keyword ?? []].flat(),
          } as const,
        ]
      : []),
  ];
  const evidence = message && `${node} logged "${message.replace(/^.*? \d{4}: |\.$/g, '').trim()}"`;
  return answers.map((answer) => ({ ...answer, evidence }));
}

/** Returns the status of a server's latest HTTP response to a director. */
function findLastStatus(incident: Incident, node: string, address: string, port: number): number | undefined {
  const director = getNode(incident.lab, node);
  const segments = incident.readStepPackets().filter((p) => p.kind === 'tcp');
  const responses = segments.filter((p) => p.src === address && p.srcPort === port && hasAddress(director, p.dst));
  return responses
    .flatMap(({ payload }) => /^HTTP\/1\.\d (\d{3})/.exec(payload.toString('latin1', 0, 12))?.[1] ?? [])
    .map(Number)
    .at(-1);
}

/** Why does a director keep using a real server that has failed? */
export function askRemoval(incident: Incident, node: string): readonly Suspect[] {
  const { lab, service } = incident;
  const server = service?.realServers.find((one) => incident.isFaulty(one.node));
  const answers = [
    ...incident.findSuspects(
      [node],
      'program',
      'no-health-check',
      'failure-handling',
      'health-check-port',
      'health-check',
    ),
  ];
  if (!service || !server) return answers;
  const blame = (text: string, keyword: string, hint: string) =>
    answers.push({ cause: 'no-health-check', node, text, keywords: [keyword], hint });
  const { health } = service;
  const isUnchecked = !health || (lab.sourceMap && server.healthChecks?.length === 0);
  const hint = `check port ${server.port}, as with TCP_CHECK or HTTP_GET`;
  if (isUnchecked)
    blame(`${server.node} has no health check, so it stays in the table after it fails`, server.address, hint);
  else if (pinsClientsToDeadServers(lab, service))
    blame(
      `inhibit_on_failure keeps ${server.node} in the table, and persistence keeps sending its clients there`,
      'inhibit_on_failure',
      'set net.ipv4.vs.expire_quiescent_template=1',
    );
  else if (health.probe.kind === 'ping') blame(`the health check only pings ${server.node}`, 'PING_CHECK', hint);
  else if (health.port !== undefined && health.port !== server.port)
    blame(
      `the health check asks port ${health.port} of ${server.node}, while clients use port ${server.port}`,
      `port ${health.port}`,
      hint,
    );
  return answers;
}

/** What does a proxy say about the servers of the failed service? */
export function askProxy(
  incident: Incident,
  { node, program }: { readonly node: string; readonly program: string },
): readonly Suspect[] {
  const { lab, target, failure, fault } = incident;
  const title = getProgramTitle(program);
  const { backends } = (target ?? {}) as Partial<BlackBoxService>;
  const servers = (incident.snapshots.get(node)?.proxyServers ?? []).flatMap((state): readonly Suspect[] => {
    const { backend, name, address = '', port = 0, health, detail } = state;
    const host = findNodeByAddress(lab, address)?.name ?? '';
    const suspect = { cause: 'backend', node, keywords: ['server ', name] } as const;
    if (backends?.length && !backends.includes(host)) return [];
    if (health === 'disabled' && !incident.isFaulty(host))
      return [{ ...suspect, text: `${backend}/${name} is disabled` }];
    if (health === 'down' && !incident.isFaulty(host)) {
      const evidence = `${title} says: "${detail}"`;
      const keywords = detail.includes('Layer7') ? ['http', 'ch'] : suspect.keywords;
      return [
        ...followToServer(incident, node, address, port),
        { ...suspect, keywords, text: `the health check of ${backend}/${name} fails`, evidence },
      ];
    }
    if (health !== 'unchecked' || !incident.isFaulty(host)) return [];
    const text = `${backend}/${name} gets requests after it has failed: no health check applies to a \`server\` without \`check\``;
    return [{ ...suspect, text, repair: { pattern: '^server (?!.*\\bcheck\\b).*', replacement: '$& check' } }];
  });
  const events = listCurrentEvents(program, incident.readLog(node));
  const moment = incident.healedFault?.node === node ? ' when the traffic returns' : '';
  const logged = [
    ...findOpenFailures(events, 'backend').map(
      ({ name }) => `${title}'s backend ${name} has no available server${moment}`,
    ),
    ...events
      .filter(({ kind }) => kind === 'overloaded')
      .map(({ message }) => `${title} has run out of connections: "${message}"`),
  ];
  const down = incident.recording.faultsAt().find((one) => !isDirector(lab, one.node));
  // A new worker that logs a server as down had it up before.
  const recent = listEvents(
    program,
    incident.recording.logs(node, incident.faultChangeUs).map(({ text }) => text),
  );
  if (down && fault?.kind === 'reload' && recent.some(isFailureOf('server')))
    logged.push(
      `the new worker starts with ${down.node} up, because it has no saved state (load-server-state-from-file)`,
    );
  const persists =
    fault &&
    failure.id.endsWith('.sticky') &&
    lab.sourceMap?.files.some(({ lines }) => lines.some((line) => /^\s*option persist\b/.test(line)));
  const text = '`option persist` sends the clients that have a cookie to a server that is down';
  return [
    ...servers,
    ...(persists
      ? [
          {
            cause: 'backend',
            node,
            text,
            keywords: ['option persist'],
            hint: 'remove it, or add `option redispatch`',
          } as const,
        ]
      : []),
    ...logged.map((one): Suspect => ({ cause: 'backend', node, text: one })),
  ];
}

/** Which server has responded with an error, while others work? */
export function askResponders({ failure, target }: Incident): readonly Suspect[] {
  return Object.entries(failure.about?.errorStatuses ?? {}).map(([server, status]) => ({
    cause: 'backend',
    node: parseRealServerKey(server).node,
    text: `the server responds with ${target ? formatStatus(target, status) : status}, and no health check takes it out of service`,
  }));
}

/** Returns the latest connection that a director has opened to a server in vain, or else its latest. */
function findAttempt(incident: Incident, director: string, server: string): TcpPacket | undefined {
  const own = getNode(incident.lab, director);
  const frames = incident.readStepPackets().filter((p) => p.kind === 'tcp');
  const accepted = new Set(frames.filter((p) => p.syn && p.src === server).map(getDestinationEndpoint));
  const attempts = frames
    .filter((p) => opensFlow(p) && p.dst === server && hasAddress(own, p.src))
    .filter(({ timeUs }) => timeUs < incident.recording.nowUs - MAX_TRANSIT_US);
  return attempts.findLast((p) => !accepted.has(getSourceEndpoint(p))) ?? attempts.at(-1);
}

/** Follows a director's own connection to a server, for a health check or for a client of its proxy. */
function followToServer(incident: Incident, director: string, dst: string, dstPort: number): readonly Suspect[] {
  const { lab, recording } = incident;
  const attempt = findAttempt(incident, director, dst);
  const last = attempt && traceRequest(recording, attempt).at(-1);
  if (last?.isReply && last.to === director)
    return askFilters(incident, { node: director, task: 'accept', packet: last.frame });
  if (last?.isReply) return blameRoute(incident, last.from, last.frame.dst);
  const src = findEgressLink(getNode(lab, director), dst)?.addresses[0]?.address;
  const packet = attempt ?? ({ kind: 'tcp', src, dst, dstPort } as const);
  const server = findNodeByAddress(lab, dst)?.name;
  const node = last?.to ?? server;
  return [
    ...(last ? [] : askNode(incident, { node: director, task: 'send', packet })),
    ...(node ? askNode(incident, { node, task: node === server ? 'accept' : 'forward', packet }) : []),
  ];
}
