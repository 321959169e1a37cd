import type { FtpMode } from '../../../core/model/keywords.ts';
import { isVirtualService, type Service } from '../../../core/model/service.ts';
import { formatList } from '../../../core/text/format.ts';
import { listFtpModes } from '../../../nodes/apps/ftp.ts';
import { createFtpAction } from '../../actions/ftp-transfers.ts';
import {
  type FtpTransfer,
  findDataConnectionNeed,
  listBypassAddresses,
  listUnforwardedPorts,
  selectMode,
} from '../../analysis/ftp.ts';
import {
  explainFailedRequests,
  formatTally,
  getRespondingServers,
  type RequestBatch,
} from '../../analysis/requests.ts';
import type { State } from '../../prediction/state.ts';
import type { Recording } from '../../recording/recording.ts';
import type { Check, Evaluation, Stage } from '../check.ts';
import { markUnprotected } from '../unprotected.ts';

type Batches = readonly RequestBatch<FtpTransfer>[];

const MODE_NAMES: Readonly<Record<FtpMode, string>> = {
  pasv: 'with PASV',
  epsv: 'with EPSV',
  active: 'in active mode',
};

/** Checks that a file can be downloaded in each mode. An FTP service can greet its clients although no data connection works. */
export function planFtpChecks(service: Service, { description }: State): readonly Stage[] {
  const checks = listFtpModes(service).map(
    (mode): Check => ({
      id: `ftp.${mode}`,
      subject: service.name,
      expected: `curl downloads from each server ${MODE_NAMES[mode]}, over a data connection with ${service.vip}${description}`,
      evaluate: (recording) => evaluateMode(recording, service, mode),
    }),
  );
  return checks.length > 0 ? [{ actions: [createFtpAction(service)], checks }] : [];
}

function evaluateMode(recording: Recording, service: Service, mode: FtpMode): Evaluation {
  const { lab } = recording;
  const action = createFtpAction(service);
  const select = (all: Batches) => all.map((batch) => selectMode(recording, batch, mode));
  const latest = recording.result(action).value;
  const batches = select(latest.batches);
  const result = evaluateTransfers(recording, service, mode, batches);
  const closedPorts = mode === 'active' ? [] : listUnforwardedPorts(recording, service, latest.limitAttempts);
  if (result.verdict === 'passed' && closedPorts.length > 0) {
    const actual = `some transfers ${MODE_NAMES[mode]} fail: the servers can choose port ${closedPorts.join(' or ')}, but a connection to it reaches none of them`;
    return { verdict: 'failed', actual };
  }
  if (result.verdict === 'passed') return result;
  // What has worked in an earlier state, or on another server, is no policy of the cluster.
  const all = select(recording.results(action).flatMap(({ value }) => value.batches));
  const hasWorked = (batch: Batches[number]) =>
    batch.requests.some(({ ok }) => ok) && findBypass(recording, service, [batch]).length === 0;
  if (all.some(hasWorked)) return result;

  const isRefused = (refusal: FtpTransfer['refusal']) =>
    service.hasCustomServers && batches.every(({ requests }) => requests.every((one) => one.refusal === refusal));
  if (isRefused('login') && !service.ftp?.user)
    return { verdict: 'inconclusive', actual: `${result.actual}; set ftp.user of ${service.name} to NAME:PASSWORD` };
  if (mode !== 'active' || service.ftp?.modes) return result;
  if (isRefused('mode')) return markUnprotected(result, { id: 'active-ftp-refused', service: service.name }, { lab });
  const lacksHelper =
    findDataConnectionNeed(lab, service) === 'helper' && Object.values(latest.helperPorts).flat().length === 0;
  if (!lacksHelper) return result;
  return markUnprotected(result, { id: 'no-ftp-helper', service: service.name }, { lab });
}

/** A lab's client may have a route to the real servers, which those outside do not have. A proxy may intend such a path. */
function findBypass(recording: Recording, service: Service, batches: Batches): readonly string[] {
  if (!isVirtualService(service)) return [];
  return [...new Set(batches.flatMap((batch) => listBypassAddresses(recording, service, batch)))];
}

function evaluateTransfers(recording: Recording, service: Service, mode: FtpMode, batches: Batches): Evaluation {
  const transfers = batches.flatMap(({ requests }) => requests);
  const failed = transfers.find(({ ok }) => !ok);
  if (failed) {
    const actual = `a transfer ${MODE_NAMES[mode]}${failed.server && ` from ${failed.server}`} failed: ${failed.error}`;
    return { verdict: 'failed', actual, ...explainFailedRequests(recording.lab, batches) };
  }
  const bypass = findBypass(recording, service, batches);
  if (bypass.length > 0)
    return {
      verdict: 'failed',
      actual: `${MODE_NAMES[mode]}, data connections use ${formatList(bypass)} instead of the VIP`,
    };
  const servers = getRespondingServers(transfers).filter(Boolean);
  const value = `${transfers.length} transfers`;
  return { verdict: 'passed', value, actual: `${value} succeeded (${formatTally(servers, 'unknown servers')})` };
}
