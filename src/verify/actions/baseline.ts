import { X509Certificate } from 'node:crypto';
import { ObservationError } from '../../core/errors/observation-error.ts';
import { listExpectedClients, SOURCE_ADDRESS_COUNT } from '../../core/model/client-addresses.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getPrimaryClient, listUnpooledNodes } from '../../core/model/lookup.ts';
import { type BlackBoxService, isVirtualService, type Service } from '../../core/model/service.ts';
import { userShellCommand } from '../../core/util/shell.ts';
import { speaksHttp } from '../../nodes/apps/index.ts';
import { countAvailableClients } from '../analysis/client-addresses.ts';
import {
  getRequestTimeoutMs,
  getRespondingServers,
  limitRequestCount,
  type RequestBatch,
  type RequestOptions,
} from '../analysis/requests.ts';
import { computeBaseline, findBaseline, isBuiltInServer } from '../analysis/responses.ts';
import { REQUEST_TIMEOUT_MS } from '../analysis/traffic.ts';
import type { Testbed } from '../collect/testbed.ts';
import type { Action } from './action.ts';
import { getLargePageOptions, getLargeRequestBytes, getPaddingOptions } from './large-transfer.ts';
import { sendToMissedServers } from './reach-servers.ts';
import { formatCurlCommand, sendBatch, sendFromClients } from './requests.ts';

/** Enough for a proxy to use a server with 2% of the weight, with a probability of 98%. */
const BASELINE_REQUESTS = 200;

/** The certificate in /lab/tls is built into the image, so it cannot have the host names of a lab. */
const LAB_CERTIFICATE_SUBJECT = 'CN=lvslab';

/**
 * Records how a service with custom servers responds, unless that is known or no request succeeds.
 * @param standInCount How many requests each client sends if the servers are stand-ins, whose content does not vary.
 */
export async function recordBaseline(testbed: Testbed, service: Service, standInCount: number): Promise<void> {
  if (!service.hasCustomServers || findBaseline(testbed.recording, service)) return;
  const { lab } = testbed;
  const { backends, reachesStandIns } = service as BlackBoxService;
  const batches: RequestBatch[] = [];
  for (const { name: client } of listExpectedClients(lab, service))
    batches.push(await sendBatch(testbed, service, { client, ...(reachesStandIns && { count: standInCount }) }));
  const responders = batches.flatMap((batch) => getRespondingServers(batch.requests));
  const hasUnusedServer = listUnpooledNodes(lab).some(
    (n) =>
      (backends?.includes(n.name) ?? true) &&
      n.kind !== 'director' &&
      (n.serve[0] ?? n.standIns?.some(({ mailbox }) => !mailbox)) &&
      !responders.includes(n.name),
  );
  if (isVirtualService(service)) batches.push(...(await sendToMissedServers(testbed, service, batches)));
  else if (hasUnusedServer && responders.some(Boolean))
    batches.push(await sendBatch(testbed, service, { count: limitRequestCount(service, BASELINE_REQUESTS) }));
  const responses = batches.flatMap((batch) => batch.requests.filter((r) => r.ok));
  if (!responses[0]) return;
  const baseline = computeBaseline(lab, service, responses);
  const sendOne = async (options: RequestOptions) =>
    (await sendBatch(testbed, { ...service, response: {} }, { count: 1, ...options })).requests[0];
  const payloadBytes = getLargeRequestBytes(lab, service);
  const padded = await sendOne(getPaddingOptions(service, payloadBytes));
  // Behind a proxy, the built-in servers still have their large page. Without any response, the path may be at fault.
  const page =
    mayHaveLargePage(lab, service, baseline.servers) && (await sendOne(getLargePageOptions(service, payloadBytes)));
  testbed.record({
    kind: 'baseline',
    timeUs: testbed.recording.nowUs,
    ...baseline,
    ...(padded?.ok && { paddedStatus: padded.status }),
    ...(page && { hasLargePage: [0, 200].includes(page.status) }),
    ...(service.app === 'https' && { certificateProblems: await findCertificateProblems(testbed, service) }),
  });
}

function mayHaveLargePage(lab: Lab, service: Service, responders: readonly string[]): boolean {
  if (speaksHttp(service)) return !service.request?.path && responders.length > 0;
  // Without a name of the user's, the padded query already asks for the large record.
  const hasName = service.app === 'dns' && service.request?.host !== undefined;
  return hasName && isVirtualService(service) && service.realServers.every(({ node }) => isBuiltInServer(lab, node));
}

/**
 * Lists why a client that trusts its issuer would still reject a service's certificate.
 * @throws ObservationError if the service presents none.
 */
export async function findCertificateProblems(testbed: Testbed, service: Service): Promise<readonly string[]> {
  const timeoutMs = getRequestTimeoutMs(service, REQUEST_TIMEOUT_MS);
  const command = `${formatCurlCommand(service, { count: 1, timeoutMs })} --output /dev/null --write-out '%{certs}'`;
  const { stdout } = await testbed.tryRun(getPrimaryClient(testbed.lab, service).name, userShellCommand(command));
  const [pem] = /-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----/s.exec(stdout) ?? [];
  if (!pem) throw new ObservationError(`${service.name} presented no certificate`);
  const certificate = new X509Certificate(pem);
  const host = service.request?.host;
  const isLabCertificate = certificate.subject === LAB_CERTIFICATE_SUBJECT;
  return [
    ...(host && !certificate.checkHost(host) ? [describeNameMismatch(host, { isLabCertificate })] : []),
    ...findValidityProblems(certificate, testbed.recording.nowUs / 1000),
  ];
}

/** `--seed` sets the lab's date. A certificate that was issued in the lab follows that date, and any other the real one. */
function findValidityProblems({ validFrom, validTo }: X509Certificate, labTimeMs: number): readonly string[] {
  const startMs = Date.parse(validFrom);
  const endMs = Date.parse(validTo);
  const realTimeMs = Date.now();
  const isValid = [labTimeMs, realTimeMs].some((timeMs) => startMs <= timeMs && timeMs <= endMs);
  if (isValid) return [];
  return [realTimeMs < startMs ? 'is not valid yet' : 'has expired'];
}

function describeNameMismatch(host: string, { isLabCertificate }: { isLabCertificate: boolean }): string {
  return isLabCertificate ? `is the lab's own, and not valid for ${host}` : `is not valid for ${host}`;
}

/** Lists the certificate problems that lvslab may have caused: it supplied the certificate, or chose the host name. */
export function listLabCertificateProblems(service: BlackBoxService): readonly string[] {
  const host = service.request?.host;
  if (host === undefined) return [];
  return [
    describeNameMismatch(host, { isLabCertificate: true }),
    // A name that was made up to match a proxy's rule may be one that no client uses.
    ...(service.isHostDerived ? [describeNameMismatch(host, { isLabCertificate: false })] : []),
  ];
}

/** Finds the servers that a service uses after commands may have changed it. A fault must not lose any of them. */
export function createServerBaselineAction(service: BlackBoxService): Action<readonly string[]> {
  const run = async (testbed: Testbed) => {
    const count = countAvailableClients(testbed.lab, service, SOURCE_ADDRESS_COUNT);
    const batch = await (service.servers ? sendFromClients(testbed, service, count, 1) : sendBatch(testbed, service));
    return [...new Set(getRespondingServers(batch.requests))];
  };
  return { name: `find the servers of ${service.name}`, run };
}
