import {
  ACCESS_SEARCH_SIZE,
  findClientAddress,
  findFreeAddresses,
  isClientAdmitted,
} from '../../../core/model/client-addresses.ts';
import type { Lab } from '../../../core/model/lab.ts';
import {
  getAddressFamily,
  getDirectors,
  getNodeAddresses,
  getPrimaryClient,
  hasAddress,
  requireDefined,
} from '../../../core/model/lookup.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { formatAddressSet } from '../../../core/net/address-set.ts';
import { getHostRange, isInNetwork } from '../../../core/net/cidr.ts';
import type { AccessLists } from '../../../nodes/drivers/driver.ts';
import { getDriver } from '../../../nodes/drivers/index.ts';
import type { Action } from '../../actions/action.ts';
import { sendBatch, withClientAddresses } from '../../actions/requests.ts';
import { getHealthCheckingDirectors } from '../../analysis/directors.ts';
import { citeFrames } from '../../analysis/frames.ts';
import type { RequestBatch } from '../../analysis/requests.ts';
import { explainFailedRequests, isBatchSuccessful } from '../../analysis/requests.ts';
import { findServerArrivals, getSourceEndpoint, isServiceRequest } from '../../analysis/traffic.ts';
import type { Recording } from '../../recording/recording.ts';
import { type Evaluation, passIf, type Stage } from '../check.ts';

/** Below TCP's initial retransmission timeout. */
const IGNORED_TIMEOUT_MS = 300;
/** Each ignored address costs a timeout, so long lists get a sample. */
const MAX_ENTRIES = 8;

/** Returns a client address for each entry of the lists, and one that is on neither. */
function chooseSources(lab: Lab, service: VirtualService): readonly string[] {
  const { allow = [], deny = [] } = service;
  const own = findClientAddress(lab, service);
  const free = own ? findFreeAddresses(lab, own, ACCESS_SEARCH_SIZE) : [];
  const matches = (address: string) => (entry: string) => entry === address || isInNetwork(address, entry);
  const listed = [...deny.slice(0, MAX_ENTRIES), ...allow.slice(0, MAX_ENTRIES)].map(
    (entry) =>
      free.find((address) => matches(address)(entry)) ?? (entry.includes('/') ? getHostRange(entry).last : entry),
  );
  const unlisted = free.find((address) => ![...allow, ...deny].some(matches(address)));
  const clients = lab.nodes.filter((n) => n.kind === 'client').flatMap(getNodeAddresses);
  return [...new Set([...listed, ...(unlisted ? [unlisted] : []), ...clients])].filter(
    (address) =>
      address !== own?.address &&
      getAddressFamily(address) === getAddressFamily(service.vip) &&
      !lab.nodes.some((n) => n.kind !== 'client' && hasAddress(n, address)),
  );
}

/** A request from one address, and then one from the client's own, after which the first cannot still be in flight. */
interface Attempt {
  readonly source: string;
  readonly request: RequestBatch;
  readonly control: RequestBatch;
}

/** The response to an address outside the lab has no route, so what counts is whether the director did anything. */
function observeAttempt(recording: Recording, service: VirtualService, { source, request, control }: Attempt) {
  const packets = recording.packets({ startUs: request.startUs, endUs: control.endUs });
  const sent = packets.filter((p) => isServiceRequest(service, p) && p.src === source);
  const forwarded = findServerArrivals(recording.lab, service, packets);
  const replies = packets.filter((p) => p.kind === service.protocol && p.src === service.vip && p.dst === source);
  const isAdmitted = replies.length > 0 || new Set(forwarded.map(getSourceEndpoint)).size > control.count;
  return { source, sent, isAdmitted, isWrong: sent.length === 0 || isAdmitted !== isClientAdmitted(service, source) };
}

/** Plans the checks of a service's allow and deny lists: in full on every director, and with a sample of requests. */
export function planAccessChecks(lab: Lab, service: VirtualService): readonly Stage[] {
  return [...planListCheck(lab, service), ...planRequestCheck(lab, service)];
}

function describeLists({ allow = [], deny = [] }: Partial<AccessLists>): string {
  return `allows ${formatAddressSet(allow) || 'all'} and denies ${formatAddressSet(deny) || 'none'}`;
}

function planListCheck(lab: Lab, service: VirtualService): readonly Stage[] {
  const directors = getDirectors(lab).filter((node) => getDriver(node).supportsAccessLists);
  if (directors.length === 0) return [];
  const action: Action<readonly string[]> = {
    name: 'read the access lists',
    run: (testbed) =>
      Promise.all(
        directors.map(async ({ name }) =>
          describeLists(requireDefined(await testbed.getAdmin(name).readAccessLists?.(service), `lists of ${name}`)),
        ),
      ),
  };
  const evaluate = (recording: Recording): Evaluation => {
    const lists = recording.result(action).value;
    const checked = service.suspends === 'table' ? getHealthCheckingDirectors(recording, service) : directors;
    return {
      verdict: passIf(
        checked.length > 0 &&
          directors.every((d, i) => lists[i] === describeLists(service) || !checked.some((c) => c.name === d.name)),
      ),
      actual: directors.map(({ name }, i) => `${name} ${lists[i]}`).join('; '),
    };
  };
  const expected = `each director ${describeLists(service)}`;
  return [{ actions: [action], checks: [{ id: 'table.access', subject: service.name, expected, evaluate }] }];
}

function planRequestCheck(lab: Lab, service: VirtualService): readonly Stage[] {
  if (!service.allow && !service.deny) return [];
  const sources = chooseSources(lab, service);
  const findOwner = (source: string) => lab.nodes.find((n) => hasAddress(n, source));
  const action: Action<readonly Attempt[]> = {
    name: 'send requests from listed addresses',
    run: (testbed) =>
      withClientAddresses(
        testbed,
        service,
        sources.filter((source) => !findOwner(source)),
        async () => {
          const attempts: Attempt[] = [];
          for (const source of sources) {
            const client = (findOwner(source) ?? getPrimaryClient(lab, service)).name;
            const options = { client, sources: [source], count: 1, timeoutMs: IGNORED_TIMEOUT_MS };
            const request = await sendBatch(testbed, service, options);
            attempts.push({ source, request, control: await sendBatch(testbed, service, { count: 1 }) });
          }
          return attempts;
        },
      ),
  };
  const describe = (admitted: readonly string[]) =>
    `admits ${admitted.join(', ') || 'no other address'} and ignores ${sources.filter((s) => !admitted.includes(s)).join(', ') || 'none'}`;
  const evaluate = (recording: Recording): Evaluation => {
    const attempts = recording.result(action).value;
    const controls = attempts.map(({ control }) => control);
    const observed = attempts.map((attempt) => observeAttempt(recording, service, attempt));
    const wrong = observed.filter(({ isWrong }) => isWrong);
    if (!controls.every(isBatchSuccessful))
      return {
        verdict: 'failed',
        actual: "a request from the client's own address failed",
        ...explainFailedRequests(lab, controls),
      };
    return {
      verdict: passIf(observed.length > 0 && wrong.length === 0),
      actual: describe(observed.filter(({ isAdmitted }) => isAdmitted).map(({ source }) => source)),
      ...citeFrames(
        observed.flatMap(({ sent }) => sent),
        wrong.flatMap(({ sent }) => sent),
      ),
    };
  };
  const expected = `the director ${describe(sources.filter((source) => isClientAdmitted(service, source)))}`;
  return [{ actions: [action], checks: [{ id: 'service.access', subject: service.name, expected, evaluate }] }];
}
