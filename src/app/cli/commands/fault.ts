import { formatColumns } from '../../../core/text/format.ts';
import { describeJournalEntry, readJournal } from '../../../deploy/changes.ts';
import { LabExecutor } from '../../../deploy/executor.ts';
import { injectPersistentFault } from '../../../deploy/faults/active.ts';
import { healAll } from '../../../deploy/faults/heal.ts';
import { requireRunningLab } from '../../../deploy/observe.ts';
import { FAULT_KINDS, faultDefinitions } from '../../../nodes/faults/definitions.ts';
import { parseFaultOrThrow } from '../../../nodes/faults/enumerate.ts';
import { formatFaultSyntax } from '../../../nodes/faults/parse.ts';
import { print } from '../../../report/terminal/print.ts';
import { commonArguments, commonFlags, defineCommand, positional } from '../define-command.ts';
import { readLabName } from '../select.ts';
import { withSession } from '../session.ts';

export const faultCommand = defineCommand({
  arguments: {
    lab: positional(
      '[lab]',
      'Name of a running lab (default: that of ./lab.yaml; omit both arguments to list all fault kinds)',
      'running lab',
    ),
    fault: positional('[fault]', 'Fault to inject, such as kill:lb1 (omit to list active faults)', 'fault'),
  },
  flags: {},
  examples: [
    'lab fault',
    'lab fault fnat-keepalived kill:lb1',
    'lab fault fnat-keepalived cut:lb1@lan',
    'lab fault fnat-keepalived',
  ],
  run: ({ lab, fault }) => (lab === undefined ? listFaultKinds() : runFault(...assignArguments(lab, fault))),
});

export const healCommand = defineCommand({
  arguments: {
    lab: commonArguments.runningLab,
    fault: positional('[fault]', 'Fault to heal (default: all active faults)', 'fault'),
  },
  flags: { timeout: commonFlags.timeout() },
  examples: ['lab heal fnat-keepalived', 'lab heal fnat-keepalived kill:lb1'],
  run: ({ lab = readLabName(), fault }, { timeout }) => runHeal(...assignArguments(lab, fault), timeout),
});

/** Returns the lab and the fault. A single argument is a fault if it has a colon, which no lab name has. */
function assignArguments(first: string, second: string | undefined): [lab: string, fault: string | undefined] {
  return second === undefined && first.includes(':') ? [readLabName(), first] : [first, second];
}

/** `lab fault` without arguments: lists all faults with their syntax. */
async function listFaultKinds(): Promise<number> {
  print(formatColumns(FAULT_KINDS.map((kind) => [formatFaultSyntax(kind), faultDefinitions[kind].summary])));
  return 0;
}

/** `lab fault`: injects a fault in a running lab, which stays active until `lab heal`. Without a fault, lists the active ones. */
async function runFault(name: string, text: string | undefined): Promise<number> {
  return withSession({ quiet: true }, async ({ engine, signal }) => {
    const executor = new LabExecutor(engine, await requireRunningLab(engine, name), signal);
    if (text === undefined) {
      const active = await readJournal(executor);
      print(active.length === 0 ? 'no active faults' : active.map(describeJournalEntry).join('\n'));
      return 0;
    }
    const fault = parseFaultOrThrow(executor.lab, text);
    const injectedAtUs = await injectPersistentFault(executor, fault);
    print(`${new Date(injectedAtUs / 1000).toISOString()} ${faultDefinitions[fault.kind].describe(fault)[0]}`);
    return 0;
  });
}

/** `lab heal`: heals a fault, or everything that is active in the lab: see healAll. */
async function runHeal(name: string, text: string | undefined, bootTimeoutMs: number): Promise<number> {
  return withSession({ quiet: true }, async ({ engine, signal }) => {
    const executor = new LabExecutor(engine, await requireRunningLab(engine, name), signal);
    const fault = text === undefined ? undefined : parseFaultOrThrow(executor.lab, text);
    await healAll(executor, fault, bootTimeoutMs, (healed) => {
      const timestamp = healed.timeUs === undefined ? '' : `${new Date(healed.timeUs / 1000).toISOString()} `;
      print(`${timestamp}${healed.text}`);
    });
    return 0;
  });
}
