// The command of a failed check needs a running lab, which its test has removed.

import type { CheckResult, EventSink } from '../../core/events.ts';
import { CHECKS } from '../../core/model/checks.ts';
import type { Lab } from '../../core/model/lab.ts';
import { collectLabSecrets } from '../../core/model/lab-secrets.ts';
import { quoteArgument } from '../../core/util/shell.ts';
import { isImported } from '../../verify/steps/step-names.ts';

/**
 * Makes each command start the lab first, and inject the faults that were in effect.
 * @param upArguments What `lab up` needs to start this lab. Without them it cannot, and the commands are removed.
 */
export function completeCommands(
  lab: Lab,
  results: readonly CheckResult[],
  upArguments: readonly string[] | undefined,
): readonly CheckResult[] {
  if (!upArguments) return results.map(({ reproduce: _, ...result }) => result);
  return results.map(createCommandCompleter(lab, upArguments));
}

/** Like `completeCommands`, for the checks that are printed while the test runs. */
export function withCompleteCommands(emit: EventSink, lab: Lab, upArguments: readonly string[]): EventSink {
  let complete = createCommandCompleter(lab, upArguments);
  return (event) => {
    // A run that starts again has no faults, even if it begins with the step in which the last one has ended.
    if (event.type === 'retry' || event.type === 'run') complete = createCommandCompleter(lab, upArguments);
    emit(event.type === 'check' ? { ...event, result: complete(event.result) } : event);
  };
}

/** The returned function must get all results of a run in order, because they say which faults are in effect. */
function createCommandCompleter(lab: Lab, upArguments: readonly string[]): (result: CheckResult) => CheckResult {
  const { redact } = collectLabSecrets(lab);
  // The name of an import depends on the working directory.
  const name = lab.name === lab.lab && !isImported(lab) ? [] : ['--name', lab.name];
  let faults: readonly string[] = [];
  let previousStep: string | undefined;
  return (result) => {
    const { id, step, subject, reproduce } = result;
    if (step !== previousStep || CHECKS[id].isRecovery) faults = [];
    previousStep = step;
    if (id === 'fault.effect') faults = [...faults, subject];
    if (reproduce === undefined) return result;
    const setup = [['up', ...upArguments, ...name], ...faults.map((fault) => ['fault', lab.name, fault])];
    const commands = setup.map((words) => redact(['lab', ...words].map(quoteArgument).join(' ')));
    // `lab up` exits with 1 if a service does not respond, so `&&` would stop there.
    return { ...result, reproduce: [...commands, reproduce].join('; ') };
  };
}
