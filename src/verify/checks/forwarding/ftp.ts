import type { FtpMode } from '../../../core/model/keywords.ts';
import { isVirtualService, type Service } from '../../../core/model/service.ts';
import { formatList } from '../../../core/text/format.ts';
import { listFtpModes } from '../../../nodes/apps/ftp.ts';
import { createFtpAction } from '../../actions/ftp-transfers.ts';
import { type FtpTransfers, listBypassAddresses } from '../../analysis/ftp.ts';
import { explainFailedRequests, formatTally, getRespondingServers } from '../../analysis/requests.ts';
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
      evaluateTransfers(recording, service, mode, value),
    );
  });
}

function evaluateTransfers(
  recording: Recording,
  service: Service,
  mode: FtpMode,
  { batches }: FtpTransfers,
): Evaluation {
  const { lab } = recording;
  const transfers = batches.flatMap(({ requests }) => requests);
  const failed = transfers.find(({ ok }) => !ok);
  if (!failed) {
    // A lab's client may have a route to the real servers, which those outside do not have.
    const others = isVirtualService(service) ? batches.flatMap((b) => listBypassAddresses(recording, service, b)) : [];
    if (others.length > 0) {
      const addresses = formatList([...new Set(others)]);
      return { verdict: 'failed', actual: `${MODE_NAMES[mode]}, data connections use ${addresses} instead of the VIP` };
    }
    const servers = getRespondingServers(transfers).filter(Boolean);
    const value = `${transfers.length} transfers`;
    return { verdict: 'passed', value, actual: `${value} succeeded (${formatTally(servers, 'unknown servers')})` };
  }
  const actual = `a transfer ${MODE_NAMES[mode]}${failed.server && ` from ${failed.server}`} failed: ${failed.error}`;
  const failure: Evaluation = { verdict: 'failed', actual, ...explainFailedRequests(lab, batches) };
  // What has worked earlier, or on another server, is not the servers' policy.
  const results = recording.results(createFtpAction(service, mode));
  const hasWorked = results.some(({ value }) => value.batches.some(({ requests }) => requests.some(({ ok }) => ok)));
  if (hasWorked || (service.app === 'ftp' && !service.hasCustomServers)) return failure;
  if (failed.refusal === 'login' && !service.ftp?.user && !service.ftp?.path)
    return { verdict: 'inconclusive', actual: `${actual}; set ftp.user of ${service.name} to NAME:PASSWORD` };
  if (failed.refusal !== 'mode' || mode !== 'active' || service.ftp?.modes) return failure;
  const hint = `if clients do not need it, set ftp.modes of ${service.name} to [pasv, epsv]`;
  return markUnprotected(failure, { reason: 'the servers refuse active FTP', hint }, { lab });
}
