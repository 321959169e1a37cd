// The one place that keeps a test from judging a cluster by what the lab has invented. No check asks about that itself.

import { ObservationError } from '../../core/errors/observation-error.ts';
import type { CheckResult } from '../../core/events.ts';
import { CHECKS, type CheckId } from '../../core/model/checks.ts';
import { describeInventedPart, type InventedPart } from '../../core/model/invented-parts.ts';
import type { Lab } from '../../core/model/lab.ts';
import { findAsymmetricResponse } from '../analysis/asymmetry.ts';
import { listObservedParts } from '../analysis/observed-parts.ts';
import type { Recording } from '../recording/recording.ts';

function mayCause(part: InventedPart, { id, subject }: CheckResult): boolean {
  const { mayFail, unaffectedServices, sparesOutages } = part;
  if (sparesOutages && CHECKS[id].kind === 'outage') return false;
  if (mayFail === undefined || unaffectedServices?.includes(subject)) return false;
  if (mayFail === 'files') return true;
  if (CHECKS[id].kind === 'files') return false;
  return mayFail === 'cluster' || (mayFail.service === subject && mayFail.checks.includes(id));
}

/** What a run has shown at the time of a failure. */
interface FailureEvidence {
  readonly recording?: Recording;
  /** Returns the invented part that the diagnosis of the failure names. */
  readonly findCause?: () => InventedPart | undefined;
}

const OUTAGE_CHECKS: readonly CheckId[] = ['failover.outage', 'fault.outage', 'fault.impact'];

/** Makes the outage of a cut inconclusive if an invented part may have taken the place of that link. */
function doubtBypassedCut(result: CheckResult, parts: readonly InventedPart[], recording?: Recording): CheckResult {
  if (!OUTAGE_CHECKS.includes(result.id) || !['passed', 'measured'].includes(result.verdict)) return result;
  const cuts = (recording?.faultsAt() ?? []).filter(({ kind }) => kind === 'cut');
  const part = parts.find(({ bypassedLink: link }) =>
    cuts.some(({ node, segments }) => node === link?.node && segments.includes(link.segment)),
  );
  if (!part) return result;
  const actual = `${result.actual}, but the responses may have avoided the cut link only because of ${describeInventedPart(part)}`;
  return { ...result, verdict: 'inconclusive', actual };
}

/** Returns why a step may have worked only because one router of the lab has several gateways, or undefined if it has not. */
function describeAsymmetry(part: InventedPart, recording: Recording): string | undefined {
  try {
    const response = part.sharedRouter && findAsymmetricResponse(recording, part.sharedRouter);
    if (!response) return undefined;
    const path = `${response.from} responds from ${response.frame.src} through another gateway than the requests come from`;
    return `${path}, which may work only because of ${describeInventedPart(part)}`;
  } catch (error) {
    if (!(error instanceof ObservationError)) throw error;
    return `the path of the responses could not be checked: ${error.message}`;
  }
}

/**
 * Makes a step inconclusive if its responses took an asymmetric path, which a real gateway with a reverse path filter or a stateful
 * firewall would drop. Every step ends with this check and no other depends on it, so the rest of the test still runs.
 */
function doubtAsymmetricPath(result: CheckResult, parts: readonly InventedPart[], recording?: Recording): CheckResult {
  if (result.id !== 'service.available' || result.verdict !== 'passed' || !recording) return result;
  const [doubt] = parts.flatMap((part) => describeAsymmetry(part, recording) ?? []);
  return doubt ? { ...result, verdict: 'inconclusive', actual: doubt } : result;
}

/** Makes a result inconclusive if an invented part may have caused it, or an earlier failure in its step. */
export function excuseInventedParts(
  result: CheckResult,
  { inventedParts = [] }: Pick<Lab, 'inventedParts'>,
  prior: readonly CheckResult[],
  { recording, findCause }: FailureEvidence = {},
): CheckResult {
  if (result.verdict !== 'failed')
    return doubtAsymmetricPath(doubtBypassedCut(result, inventedParts, recording), inventedParts, recording);
  const hadFault = recording !== undefined && recording.entries('fault').length > 0;
  const activeParts = inventedParts.filter(({ followsFault }) => !followsFault || hadFault);
  const parts = [...(recording ? listObservedParts(recording) : []), ...activeParts];
  // The result of alike services needs an excuse for each.
  const subjects = result.unpassedServices ?? [result.subject];
  const [firstPart, ...otherParts] = subjects.map((subject) =>
    parts.find((one) => mayCause(one, { ...result, subject })),
  );
  const part = (otherParts.includes(undefined) ? undefined : firstPart) ?? findCause?.();
  const excused = prior.filter((earlier) => earlier.step === result.step && earlier.confounder);
  const inherited = CHECKS[result.id].kind === 'files' ? undefined : excused[0]?.confounder;
  const confounder = part ? describeInventedPart(part) : inherited;
  if (confounder === undefined) return result;
  const isRepeated = excused.at(-1)?.confounder === confounder;
  const actual = `${result.actual}; this may be due to ${isRepeated ? 'the same cause' : confounder}`;
  return { ...result, verdict: 'inconclusive', actual, confounder };
}
