import { commandError, EXIT_CODES, INTERRUPTED } from '../../../core/errors/failure.ts';
import { formatColumns } from '../../../core/text/format.ts';
import { didYouMean } from '../../../core/text/suggest.ts';
import { requiredHugePagesMb } from '../../../programs/drivers/index.ts';
import {
  type ChecklistResult,
  evaluateChecklist,
  listChecklistLabFiles,
  readChecklistItems,
} from '../../../report/checklist.ts';
import { discardEarlierReport } from '../../../report/incomplete.ts';
import { print, printJson } from '../../../report/terminal/print.ts';
import { loadLab } from '../../library/load-lab.ts';
import { commonFlags, defineCommand, flag } from '../define-command.ts';
import { tryWriteHtmlReport, withReportFolder } from '../report-folder.ts';
import { withSession } from '../session.ts';
import { TestBatch } from './test-batch.ts';

/** `lab checklist`: tests the labs that cover DPVS's release checklist, and reports by item. */
export const checklistCommand = defineCommand({
  flags: {
    dpvs: commonFlags.dpvs(),
    items: flag('--items <id...>', 'Run only the labs that cover these items'),
    virtio: flag('--virtio', 'Also run the labs that need a virtual machine, such as those for KNI'),
    jobs: commonFlags.jobs(),
    report: flag('--report <dir>', 'Save the report and captures of each lab in this folder', 'folder'),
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
    discardEarlierReport(options.report);
    const allIds = readChecklistItems().map(({ id }) => id);
    const unknown = ids?.find((id) => !allIds.includes(id));
    if (unknown !== undefined)
      throw commandError(`incompatible options: the checklist has no item "${unknown}"${didYouMean(unknown, allIds)}`);
    const items = readChecklistItems().filter(({ id }) => ids?.includes(id) ?? true);
    const targets = listChecklistLabFiles()
      .map((argument) => ({ ...options, argument, driver: 'dpvs' as const }))
      .map((target) => ({ target, lab: loadLab(target.argument, target) }))
      .filter(({ lab }) => lab.scenario.some((step) => items.some(({ id }) => step.covers?.includes(id))));
    const selected = targets
      .filter(({ lab }) => virtio || lab.nodes.every((node) => requiredHugePagesMb(node) === undefined))
      .map(({ target }) => target);
    return withSession({ quiet: options.json }, async (session) => {
      const outcomes = await withReportFolder(options.report, session.emit, (folder) =>
        new TestBatch(session, options, folder).testInParallel(selected),
      );
      if (session.signal.aborted) throw INTERRUPTED;
      tryWriteHtmlReport(options.report, session.emit);
      const findReport = (name: string) => outcomes.find(({ report }) => report.lab === name)?.report;
      const reason = 'needs a virtual machine; add --virtio';
      const runs = targets.map(({ lab }) => ({ lab, report: findReport(lab.name) ?? reason }));
      const results = evaluateChecklist(items, runs);
      if (options.json) printJson(results);
      else print(formatChecklist(results));
      const verdicts = results.map(({ verdict }) => verdict);
      if (verdicts.includes('failed')) return EXIT_CODES.failed;
      return verdicts.includes('inconclusive') || !verdicts.includes('passed') ? EXIT_CODES.environment : EXIT_CODES.ok;
    });
  },
});

function formatChecklist(results: readonly ChecklistResult[]): string {
  const rows = results.map((r) => [r.verdict, `P${r.priority}`, r.id, r.reason || r.description]);
  const count = (verdict: ChecklistResult['verdict']) =>
    `${results.filter((r) => r.verdict === verdict).length} ${verdict}`;
  const counts = (['passed', 'failed', 'inconclusive', 'not testable'] as const).map(count);
  return `${formatColumns(rows)}\n\n${results.length} items: ${counts.join(', ')}`;
}
