import { commandError, EXIT_CODES, INTERRUPTED } from '../../../core/errors/failure.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { formatColumns } from '../../../core/text/format.ts';
import { didYouMean } from '../../../core/text/suggest.ts';
import { requiredHugePagesMb } from '../../../nodes/drivers/index.ts';
import {
  type ChecklistResult,
  evaluateChecklist,
  listChecklistLabFiles,
  readChecklistItems,
} from '../../../report/checklist.ts';
import { print, printJson } from '../../../report/terminal/print.ts';
import { loadLab } from '../../library/load-lab.ts';
import { booleanFlag, commonFlags, defineCommand, stringFlag, stringListFlag } from '../define-command.ts';
import { tryWriteHtmlReport, withReportFolder } from '../report-folder.ts';
import { withSession } from '../session.ts';
import { testAll } from './test-many.ts';
import { createStopCondition } from './test-options.ts';

/** `lab checklist`: tests the labs that cover DPVS's release checklist, and reports by item. */
export const checklistCommand = defineCommand({
  arguments: {},
  flags: {
    dpvs: commonFlags.dpvs(),
    items: stringListFlag('--items <id...>', 'Run only the labs that cover these items'),
    virtio: booleanFlag('--virtio', 'Also run the labs that need a virtual machine, such as those for KNI'),
    jobs: commonFlags.jobs(),
    report: stringFlag('--report <dir>', 'Save the report and captures of each lab in this folder', 'folder'),
    json: commonFlags.json(),
    timeout: commonFlags.timeout(),
  },
  notes: ['Exit codes: 0 no item failed; 1 an item failed; 3 an item was inconclusive, or none could be tested.'],
  examples: [
    'lab checklist --dpvs ~/dpvs/bin',
    'lab checklist --virtio --report checklist',
    'lab checklist --items synproxy denied',
  ],
  async run(_, { items: ids, virtio, ...options }) {
    const allIds = readChecklistItems().map(({ id }) => id);
    const unknown = ids?.find((id) => !allIds.includes(id));
    if (unknown !== undefined)
      throw commandError(`incompatible options: the checklist has no item "${unknown}"${didYouMean(unknown, allIds)}`);
    const items = readChecklistItems().filter(({ id }) => ids?.includes(id) ?? true);
    const targets = listChecklistLabFiles()
      .map((argument) => ({ ...options, argument, driver: 'dpvs' as const }))
      .map((target) => ({ target, lab: loadLab(target.argument, target) }))
      .filter(({ lab }) => lab.scenario.some((step) => items.some(({ id }) => step.covers?.includes(id))));
    const isSelected = (lab: Lab) => virtio || lab.nodes.every((node) => requiredHugePagesMb(node) === undefined);
    return withSession({ quiet: options.json ?? false }, async (session) => {
      const selected = targets.filter(({ lab }) => isSelected(lab)).map(({ target }) => target);
      const { results: outcomes } = await withReportFolder(options.report, session.emit, (folder) =>
        testAll(session, selected, {
          options: { ...options, ...folder },
          shardPrefix: '',
          stop: createStopCondition(options),
        }),
      );
      if (session.signal.aborted) throw INTERRUPTED;
      tryWriteHtmlReport(options.report, session.emit);
      const runs = targets.map(({ lab }) => ({
        lab,
        report:
          outcomes.find(({ report }) => report.lab === lab.name)?.report ?? 'needs a virtual machine; add --virtio',
      }));
      const results = evaluateChecklist(items, runs);
      if (options.json) printJson(results);
      else print(formatChecklist(results));
      return getExitCode(results.map(({ verdict }) => verdict));
    });
  },
});

function formatChecklist(results: readonly ChecklistResult[]): string {
  const rows = results.map(({ verdict, priority, id, description, reason }) => [
    verdict,
    `P${priority}`,
    id,
    reason || description,
  ]);
  const count = (verdict: ChecklistResult['verdict']) =>
    `${results.filter((r) => r.verdict === verdict).length} ${verdict}`;
  const counts = (['passed', 'failed', 'inconclusive', 'not testable'] as const).map(count);
  return `${formatColumns(rows)}\n\n${results.length} items: ${counts.join(', ')}`;
}

function getExitCode(verdicts: readonly ChecklistResult['verdict'][]): number {
  if (verdicts.includes('failed')) return EXIT_CODES.failed;
  return verdicts.includes('inconclusive') || !verdicts.includes('passed') ? EXIT_CODES.environment : EXIT_CODES.ok;
}
