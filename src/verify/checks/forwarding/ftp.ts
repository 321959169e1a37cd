import type { FtpMode } from '../../../core/model/keywords.ts';
import { isVirtualService, type Service } from '../../../core/model/service.ts';
import { formatList } from '../../../core/text/format.ts';
import { listFtpModes } from '../../../nodes/apps/ftp.ts';
import { createFtpAction } from '../../actions/ftp-transfers.ts';
import { type FtpTransfers, listBypassAddresses, needsHelper } from '../../analysis/ftp.ts';
import {
  explainFailedRequests,
  formatTally,
  getRespondingServers,
  type RequestBatch,
} from '../../analysis/requests.ts';
import type { State } from '../../prediction/state.ts';
import type { Recording } from '../../recording/recording.ts';
import { type Evaluation, planCheck, type Stage } from '../check.ts';
import { markUnprotected } from '../unprotected.ts';

const MODE_NAMES: Readonly<Record<FtpMode, string>> = {
  pasv: 'with PASV',
  epsv: 'with EPSV',
  active: 'in active mode',
};

/** Checks that a file can be downloaded in each mode. An FTP service can greet its clients although no data connection works. */
export function planFtpChecks(service: Service, { description }: State): readonly Stage[] {
  return listFtpModes(service).map((mode) => {
    const expected = `curl downloads from each server ${MODE_NAMES[mode]}, over a data connection with ${service.vip}${description}`;
    const check = { id: `ftp.${mode}`, subject: service.name, expected };
    return planCheck(createFtpAction(service, mode), check, ({ value }, recording) =>
      evaluateMode(recording, service, mode, value),
    );
  });
}

function evaluateMode(recording: Recording, service: Service, mode: FtpMode, transfers: FtpTransfers): Evaluation {
  const { lab } = recording;
  const result = evaluateTransfers(recording, service, mode, transfers.batches);
  if (result.verdict === 'passed') return result;
  // What has worked in an earlier state, or on another server, is no policy of the cluster.
  const earlier = recording.results(createFtpAction(service, mode)).flatMap(({ value }) => value.batches);
  const usesVip = (batch: RequestBatch) => findBypass(recording, service, [batch]).length === 0;
  if (earlier.some((batch) => batch.requests.some(({ ok }) => ok) && usesVip(batch))) return result;

  const refusal = service.hasCustomServers && transfers.batches.at(-1)?.requests.at(-1)?.refusal;
  if (refusal === 'login' && !service.ftp?.user && !service.ftp?.path)
    return { verdict: 'inconclusive', actual: `${result.actual}; set ftp.user of ${service.name} to NAME:PASSWORD` };
  if (mode !== 'active' || service.ftp?.modes) return result;
  const hint = `if clients do not need it, set ftp.modes of ${service.name} to [pasv, epsv]`;
  if (refusal === 'mode') return markUnprotected(result, { reason: 'the servers refuse active FTP', hint }, { lab });
  const lacksHelper = needsHelper(service) && Object.keys(transfers.helperPorts).length === 0;
  if (!lacksHelper) return result;
  return markUnprotected(result, { reason: 'active FTP through NAT needs ip_vs_ftp', hint }, { lab });
}

/** A lab's client may have a route to the real servers, which those outside do not have. A proxy may intend such a path. */
function findBypass(recording: Recording, service: Service, batches: readonly RequestBatch[]): readonly string[] {
  if (!isVirtualService(service)) return [];
  return [...new Set(batches.flatMap((batch) => listBypassAddresses(recording, service, batch)))];
}

function evaluateTransfers(
  recording: Recording,
  service: Service,
  mode: FtpMode,
  batches: readonly RequestBatch[],
): Evaluation {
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
