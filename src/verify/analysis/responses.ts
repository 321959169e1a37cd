import type { Lab } from '../../core/model/lab.ts';
import {
  getDirectors,
  hasAddress,
  isDirector,
  listUnpooledNodes,
  parseRealServerKey,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import {
  type BlackBoxService,
  getRealServers,
  isVirtualService,
  type Service,
  type VirtualService,
} from '../../core/model/service.ts';
import { type Fault, listStepFaults } from '../../core/model/step.ts';
import { VSFTPD_CONF } from '../../nodes/apps/ftp.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { findTableEntry } from '../../programs/drivers/table-entry.ts';
import type { RecordingEntry } from '../recording/entries.ts';
import type { Recording } from '../recording/recording.ts';
import { isPageOfOtherHost } from './host-pages.ts';
import { getExpectedStatus, type RequestResult } from './requests.ts';
import { findTableAt } from './tables.ts';

/** What distinguishes one response from another. See images/node/src/common/response.h. */
export interface ResponseSummary {
  readonly status?: number;
  /** The server that the response names, if any. */
  readonly server?: string;
  /** A hash of the letters in the content and the Location header. Numbers such as dates and counters do not change it. For DNS, a hash of the records. */
  readonly digest?: number;
}

/** The statuses that images/node/src/common/dns.h gives to DNS responses. */
const DNS_STATUSES: Readonly<Record<number, string>> = {
  200: 'NOERROR',
  204: 'NODATA',
  403: 'REFUSED',
  404: 'NXDOMAIN',
};

export function formatStatus({ app }: Service, status: number): string {
  return app === 'dns' ? (DNS_STATUSES[status] ?? 'a DNS error') : `status ${status}`;
}

export function findBaseline(recording: Recording, { name }: Service): RecordingEntry<'baseline'> | undefined {
  return recording.entries('baseline').find(({ service }) => service === name);
}

/** Summarizes the successful requests to a healthy service. */
export function computeBaseline(lab: Lab, service: Service, requests: readonly RequestResult[]) {
  const count = <T>(values: readonly T[], value: T) => values.filter((other) => other === value).length;
  // If some servers have the page, those without it are at fault, however many they are.
  const successes = requests.filter((r) => r.status < 400);
  const statuses = (successes.length > 0 ? successes : requests).map((r) => r.status);
  const status = statuses.reduce((a, b) => (count(statuses, b) > count(statuses, a) ? b : a));
  const allDigests = requests.flatMap(({ digest, server }) => (isBuiltInServer(lab, server) ? [] : (digest ?? [])));
  const digests = [...new Set(allDigests)];
  // Each server may have a page of its own.
  const isStable = digests.length <= getRealServers(service).length || digests.every((d) => count(allDigests, d) > 1);
  const servers = [...new Set(requests.flatMap(({ server }) => server || []))];
  return { service: service.name, status, servers, ...(isStable && { digests }) };
}

/** Returns the nodes that must serve a black-box service. Which director or alternate responds depends on the master. */
export function listExpectedServers(recording: Recording, service: BlackBoxService): readonly string[] {
  const servers = service.servers ?? findBaseline(recording, service)?.servers ?? [];
  const alternates = service.servers ? [] : (service.alternateServers ?? []);
  return servers.filter((name) => !isDirector(recording.lab, name) && !alternates.includes(name));
}

/**
 * Describes a response that its client accepted, but that the service should not have given at that time: it comes from
 * the wrong server, or differs from the baseline. Returns undefined for an expected one.
 */
export function describeUnexpectedResponse(
  recording: Recording,
  service: Service,
  { status, server = '', digest }: ResponseSummary,
  timeUs: number,
): string | undefined {
  if (status === undefined) return undefined;
  // During a rollout, the servers and the pages of either version are right.
  const { statuses } = recording.lab.change?.rollout?.services.find(({ name }) => name === service.name) ?? {};
  if (statuses) return describeRolloutResponse(service, status, server, statuses);
  const baseline = service.hasCustomServers && findBaseline(recording, service);
  if (baseline && status !== (service.response?.status ?? baseline.status))
    return `${formatStatus(service, status)} instead of ${service.app === 'dns' ? formatStatus(service, baseline.status) : baseline.status}`;
  if (server !== '' && !isExpectedServer(recording, service, parseRealServerKey(server).node, timeUs))
    return `status ${status} from ${server}, which is not one of its servers`;
  const mustBeNamed = getServiceApp(service).identifiesServer || 'servers' in service;
  if (server === '' && mustBeNamed && !getServiceApp(service).oneWay) return `status ${status} from an unknown server`;
  if (!baseline || digest === undefined || service.response?.contains) return undefined;
  // A spare server has no page in the baseline.
  const isComparable = server === '' || (baseline.servers.includes(server) && !isBuiltInServer(recording.lab, server));
  if (!isComparable || !baseline.digests || baseline.digests.includes(digest)) return undefined;
  if (isPageOfOtherHost(recording.lab, digest, baseline.digests)) return undefined;
  return `${formatStatus(service, status)} with other ${service.app === 'dns' ? 'records' : 'content'} than at the start`;
}

function describeRolloutResponse(
  service: Service,
  status: number,
  server: string,
  statuses: readonly number[],
): string | undefined {
  const isSorry =
    isVirtualService(service) && service.sorry?.node === server && !service.realServers.some((r) => r.node === server);
  if (isSorry) return 'a response from the sorry server';
  return statuses.includes(status) ? undefined : formatStatus(service, status);
}

function isExpectedServer(recording: Recording, service: Service, name: string, timeUs: number): boolean {
  const { lab } = recording;
  const node = listUnpooledNodes(lab).find((n) => n.name === name);
  if (isVirtualService(service))
    return !node
      ? !!service.hasCustomServers
      : service.realServers.some((r) => r.node === name) || isInTable(recording, service, node, timeUs);
  const servers = (service as BlackBoxService).servers ?? findBaseline(recording, service)?.servers;
  if (!servers || servers.includes(name)) return true;
  if (isDirector(lab, name)) return servers.some((other) => isDirector(lab, other));
  const step = recording.stepAt(timeUs);
  const faults = step ? listStepFaults(step) : [];
  if (faults.some((fault) => addsServer(lab, fault, name, servers))) return true;
  if ('servers' in service) return false;
  const usual = [...servers, ...((service as BlackBoxService).alternateServers ?? [])];
  // A proxy may have a spare server, and keep using it until it notices that the usual one is back.
  return usual.includes(name) || faults.some((fault) => usual.includes(fault.node));
}

/** Returns whether the file of a proxy's reload has a node beside a usual server, or in place of the usual ones. */
function addsServer(lab: Lab, { servers = [] }: Fault, name: string, usual: readonly string[]): boolean {
  const listBackends = (names: readonly string[]) => {
    const nodes = listUnpooledNodes(lab).filter((node) => names.includes(node.name));
    return servers.flatMap(({ backend, address = '' }) => (nodes.some((n) => hasAddress(n, address)) ? backend : []));
  };
  const isNew = !lab.blackBoxServices?.some(({ backends }) => backends?.includes(name));
  const remaining = listBackends(usual);
  // A new backend that takes the requests of servers that remain is a wrong route.
  const replacesServers = (backend: string) =>
    !remaining[0] || lab.proxyObservations?.some(({ backends }) => backends.some((old) => old.name === backend));
  return listBackends([name]).some((backend) => remaining.includes(backend) || (isNew && replacesServers(backend)));
}

/** A table is read a moment after it changes. */
const TABLE_DELAY_US = 1_000_000;

/** Returns whether a director forwarded to a node that is no real server of the lab file, such as a sorry server. */
function isInTable(recording: Recording, service: VirtualService, node: LabNode, timeUs: number): boolean {
  return getDirectors(recording.lab).some(({ name }) =>
    [timeUs, timeUs + TABLE_DELAY_US].some((atUs) => {
      const table = findTableAt(recording, name, atUs);
      const rows = (table && findTableEntry(table, service)?.entry.realServers) ?? [];
      return rows.some(
        ({ address }) => hasAddress(node, address) || (name === node.name && /^(127\.|::1$)/.test(address)),
      );
    }),
  );
}

/** Describes why a request failed, always with any status that it got. Returns undefined if it succeeded. */
export function describeRequestFailure(
  recording: Recording,
  service: Service,
  request: RequestResult,
  timeUs: number,
): string | undefined {
  const { ok, status, server, bytes } = request;
  if (ok) return describeUnexpectedResponse(recording, service, request, timeUs);
  if (status === 0 && getServiceApp(service).oneWay) return 'lost';
  if (status === 0) return bytes > 0 ? 'incomplete response' : 'no response';
  const lacksText = status === (getExpectedStatus(service) ?? Math.min(status, 499));
  return `${formatStatus(service, status)}${server && ` from ${server}`}${lacksText ? ` without "${service.response?.contains}"` : ''}`;
}

/** The page of lvslab's own server shows the addresses of each connection, so it has no stable digest. */
export function isBuiltInServer(lab: Lab, name: string): boolean {
  const { node: nodeName } = parseRealServerKey(name);
  const node = listUnpooledNodes(lab).find((n) => n.name === nodeName);
  if (!node || node.programs || node.isBlank || node.container) return false;
  return !Object.keys(node.files).some((path) => path.startsWith('/etc/nginx/') || path === VSFTPD_CONF);
}

/** @param redirect The URL of a request, the location in its response, and the cookie that may end a loop. */
export function isRedirectLoop(redirect: string): boolean {
  const [url = '', location = '', cookie] = redirect.split(' ');
  return !cookie && URL.canParse(url) && URL.canParse(location) && new URL(url).href === new URL(location).href;
}
