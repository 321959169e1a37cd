import type { Lab } from '../../core/model/lab.ts';
import { getDirectors, getServicesWithSameMark } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { Service } from '../../core/model/service.ts';
import { ObservationError } from '../../deploy/executor.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
import type { ServiceTable, TableService } from '../../nodes/drivers/service-table.ts';
import { findCandidateEntries, formatTableEntryKey, getTableEntryKey } from '../../nodes/drivers/table-entry.ts';
import type { CheckSpec } from './check.ts';
import { holdConnections } from './hold-connections.ts';
import { formatTally } from './request-path.ts';
import type { RequestResult } from './requests.ts';
import type { Testbed } from './testbed.ts';
import { describeServiceEndpoints, getRespondingServers, sendRequests } from './traffic.ts';

/** Returns whether a director has no custom script or configuration. */
function isFullyGenerated(node: LabNode): boolean {
  return !node.manual && node.setup === undefined && node.keepalived === undefined;
}

const CONNECTION_COUNT = 4;

/**
 * Builds the checks for services whose table entry is not obvious: those with a custom configuration or a multi-port
 * entry.
 */
export function buildTableEntryChecks(lab: Lab, service: Service): readonly CheckSpec[] {
  const balancers = getDirectors(lab);
  const isAmbiguous = service.entry !== undefined || !balancers.every(isFullyGenerated);
  const countable = !service.ops && balancers.every((d) => getDriver(d).supportsMultiPortEntries);
  return [...(isAmbiguous && countable ? [buildEntryCheck(service)] : []), ...buildPortAffinityChecks(lab, service)];
}

/** Returns how many connections each entry of a table has. */
function countConnectionsByEntry({ services }: ServiceTable): ReadonlyMap<string, number> {
  const countConnections = (s: TableService) =>
    s.realServers.reduce((sum, r) => sum + r.activeConnections + r.inactiveConnections, 0);
  return new Map(services.map((s) => [formatTableEntryKey(s), countConnections(s)]));
}

/**
 * Uses connection counters to check which table entry matches a service's traffic. Without this, an unset firewall mark
 * or a shadowed entry would only show up as an unresponsive service.
 */
function buildEntryCheck(service: Service): CheckSpec {
  const expectedEntry = formatTableEntryKey(getTableEntryKey(service));
  return {
    id: 'table.match',
    subject: service.name,
    expected: `connections to ${describeServiceEndpoints(service)} match table entry ${expectedEntry}${service.entry ? '' : ', a wildcard-port entry for the VIP, or a firewall mark entry'}`,
    timeoutMs: 2000,
    intervalMs: 250,
    observe: async (testbed) => {
      const names = testbed.getActiveDirectors(service).map((d) => d.name);
      const readTables = () => Promise.all(names.map((n) => testbed.getAdmin(n).readServers()));
      const before = await readTables();
      let after = before;
      await withOpenConnections(testbed, service, async () => {
        after = await readTables();
      });
      const candidates = new Set(
        after.flatMap((t) => findCandidateEntries(t, service).map((f) => formatTableEntryKey(f.entry))),
      );
      const connectionCounts = new Map<string, number>();
      for (const [i, table] of after.entries())
        for (const [entry, n] of countConnectionsByEntry(table)) {
          const added = n - (countConnectionsByEntry(before[i] ?? { services: [] }).get(entry) ?? 0);
          if (added > 0) connectionCounts.set(entry, (connectionCounts.get(entry) ?? 0) + added);
        }
      const matchedEntry = findMatchedEntry(candidates, connectionCounts);
      const summary =
        [...connectionCounts].map(([entry, n]) => `${n} matched ${entry}`).join(', ') || 'none matched an entry';
      return {
        ok: matchedEntry !== undefined,
        actual: `of ${CONNECTION_COUNT} connections, ${summary} on ${names.join(' and ')}${matchedEntry === undefined ? diagnoseUnmatched(testbed, service, candidates) : describeEntryScope(service, matchedEntry)}`,
      };
    },
  };
}

/**
 * Returns the candidate entry that matched most of the connections. A majority is enough, because a client that gets no
 * response gives up early.
 */
export function findMatchedEntry(
  candidates: ReadonlySet<string>,
  connectionCounts: ReadonlyMap<string, number>,
): string | undefined {
  return [...connectionCounts].find(([entry, n]) => candidates.has(entry) && n > CONNECTION_COUNT / 2)?.[0];
}

/** Opens connections (or sends datagrams) and runs `whileOpen` while the director is tracking them. */
async function withOpenConnections(testbed: Testbed, service: Service, whileOpen: () => Promise<void>): Promise<void> {
  const options = { count: CONNECTION_COUNT, timeoutMs: 500 };
  if (service.protocol !== 'udp' && getServiceApp(service).countPersistentFlows(CONNECTION_COUNT) >= CONNECTION_COUNT)
    await holdConnections(testbed, service, options, whileOpen);
  else {
    await sendRequests(testbed, service, options);
    await whileOpen();
  }
}

/** Notes when an entry matches more traffic than the lab file declares. */
function describeEntryScope({ vip, port, entry }: Service, matchedEntry: string): string {
  if (entry !== undefined) return '';
  if (matchedEntry.startsWith('fwm')) return `; the entry matches all packets with this mark`;
  return matchedEntry.endsWith(':0')
    ? `; the entry matches every port of ${vip}, but the lab only tests port ${port} (set port: 0 to cover all ports)`
    : '';
}

/** Explains why none of a service's entries matched its connections. */
function diagnoseUnmatched({ lab }: Testbed, { entry }: Service, candidates: ReadonlySet<string>): string {
  if (candidates.size === 0) return '; the tables have no entry for the service';
  const usesMark = [...candidates].some((c) => c.startsWith('fwm'));
  if (!usesMark) return '';
  const scriptedDirectors = getDirectors(lab).filter((d) => d.setup !== undefined);
  const hint = scriptedDirectors.map((d) => `the setup script of ${d.name} must set it`).join(', ');
  return `; its packets do not have ${entry?.kind === 'mark' ? `mark ${entry.mark}` : 'the mark'}${hint === '' ? '' : `: ${hint}`}`;
}

/** Returns the check that a client's connections to all ports of an entry go to one real server. */
function buildPortAffinityChecks(lab: Lab, service: Service): readonly CheckSpec[] {
  const targets = getEntryTargets(lab, service);
  if (!service.persistence || targets.length < 2 || !targets.every((t) => getServiceApp(t.service).identifiesServer))
    return [];
  return [
    {
      id: 'service.affinity',
      subject: service.name,
      expected: `connections from one client to ${targets.map((t) => describeServiceEndpoints({ ...t.service, port: t.port })).join(' and ')} go to the same real server`,
      timeoutMs: 0,
      intervalMs: 0,
      observe: async (testbed) => {
        const batches: (readonly RequestResult[])[] = [];
        for (const { service: target, port } of targets)
          batches.push(await sendRequests(testbed, target, { port, count: CONNECTION_COUNT }));
        const responders = batches.map(getRespondingServers);
        if (responders.some((s) => s.length === 0))
          throw new ObservationError(`${service.name} did not respond on all of its ports`);
        return {
          ok: new Set(responders.flat()).size === 1,
          actual: targets.map(({ port }, i) => `port ${port}: ${formatTally(responders[i] ?? [])}`).join('; '),
        };
      },
    },
  ];
}

/** Returns the ports that share a table entry, each with the service used to send requests to it. */
function getEntryTargets(lab: Lab, service: Service): readonly { readonly service: Service; readonly port: number }[] {
  const { entry, ...plain } = service;
  if (entry?.kind === 'ports') return entry.requestPorts.map((port) => ({ service: plain, port }));
  return getServicesWithSameMark(lab.services, service).map((s) => ({ service: s, port: s.port }));
}
