// The alike services of a large cluster have the checks of any other service, but one result for all of them.

import type { Verdict } from '../../core/events.ts';
import type { Lab } from '../../core/model/lab.ts';
import { ALIKE_SERVICES, isAlikeService } from '../../core/model/service-classes.ts';
import { formatFirstItems, pluralize } from '../../core/text/format.ts';
import { listGroups } from '../../core/util/lists.ts';
import type { Check, Outcome } from './check.ts';

const WORST_FIRST: readonly Verdict[] = ['failed', 'inconclusive', 'warning', 'blocked', 'passed', 'measured'];
const MAX_NAMED_SERVICES = 3;

/** Replaces the checks of alike services that have the same ID by one, in the place of the first. */
export function combineAlikeChecks(lab: Lab, checks: readonly Check[]): readonly Check[] {
  // The result of `fault.ready` names a service that its step has left out.
  const isCombined = ({ id, subject }: Check) => id !== 'fault.ready' && isAlikeService(lab, subject);
  return listGroups(checks, (check) => (isCombined(check) ? check.id : check)).map((members) => {
    const [first] = members;
    if (!isCombined(first)) return first;
    const otherCount = new Set(members.map(({ subject }) => subject)).size - 1;
    const others = otherCount > 0 ? `; likewise for ${pluralize(otherCount, 'other service')}` : '';
    return {
      id: first.id,
      subject: ALIKE_SERVICES,
      expected: `${first.subject}: ${first.expected}${others}`,
      waitMs: members.reduce((maxMs, { waitMs = 0 }) => Math.max(maxMs, waitMs), 0),
      evaluate() {
        throw new Error(`the members of ${first.id} must be evaluated in its place`);
      },
      members,
    };
  });
}

/** Returns the outcome of a combined check. Unless all have passed, it is that of the worst service, so that the diagnosis follows it. */
export function combineOutcomes({ id, subject, expected }: Check, outcomes: readonly Outcome[]): Outcome {
  // A stall can excuse a failure with a timing, and must not excuse the others with it.
  const getRank = ({ verdict, timing }: Outcome) => 2 * WORST_FIRST.indexOf(verdict) + Number(timing !== undefined);
  const worst = outcomes.reduce((worse, other) => (getRank(other) < getRank(worse) ? other : worse));
  const unpassed = outcomes.filter(({ verdict }) => verdict !== 'passed' && verdict !== 'measured');
  const unpassedServices = [...new Set(unpassed.map((outcome) => outcome.subject))];
  if (unpassed.length === 0) {
    const actual = `${worst.verdict} for ${pluralize(new Set(outcomes.map((one) => one.subject)).size, 'service')}`;
    const untested = [...new Set(outcomes.flatMap((outcome) => outcome.untested ?? []))];
    const passed = { id, subject, expected, verdict: worst.verdict, actual, unpassedServices };
    return untested.length > 0 ? { ...passed, untested } : passed;
  }
  const sameVerdict = unpassed.filter((one) => one.verdict === worst.verdict && one.subject !== worst.subject);
  const others = formatFirstItems([...new Set(sameVerdict.map((one) => one.subject))], MAX_NAMED_SERVICES);
  const hasOthers = others !== '' && worst.verdict !== 'blocked';
  return {
    ...worst,
    actual: hasOthers ? `${worst.actual}; also ${worst.verdict} for ${others}` : worst.actual,
    final: unpassed.every(({ verdict, final }) => final === true || verdict === 'blocked'),
    unpassedServices,
  };
}
