import { lintLab } from '../../../config/lint/lint.ts';
import { findLabFile, readLabFile } from '../../../config/read.ts';
import { formatDiagnostic } from '../../../core/errors/diagnostic.ts';
import { EXIT_CODES } from '../../../core/errors/failure.ts';
import { listServices } from '../../../core/model/lookup.ts';
import { escapeToSingleLine } from '../../../core/text/escape.ts';
import { pluralize } from '../../../core/text/format.ts';
import { formatLintWarnings } from '../../../report/terminal/lint-warnings.ts';
import { print, printError, printJson } from '../../../report/terminal/print.ts';
import type { LabOptions } from '../../library/load-lab.ts';
import { commonFlags, defineCommand, flag, positional } from '../define-command.ts';
import { getCurrentLab } from '../select.ts';
import { importArguments } from './import.ts';

export const validateCommand = defineCommand({
  arguments: {
    labs: positional(
      '[labs...]',
      'Lab names (folders in labs/), lab files, or the configuration files of one cluster (default: ./lab.yaml)',
      'lab',
    ),
  },
  flags: { ...commonFlags.driver(), allowOutside: commonFlags.allowOutside(), json: commonFlags.json() },
  examples: ['lab validate fnat-keepalived', 'lab validate dr-bgp --driver dpvs', 'lab validate ./my/lab.yaml --json'],
  run: ({ labs }, options) => runValidate(labs, options),
});

export const lintCommand = defineCommand({
  arguments: {
    files: positional('[files...]', 'The configuration files of one cluster, or labs (default: ./lab.yaml)', 'file'),
  },
  flags: {
    strict: flag('--strict', 'Exit with 1 if there is a warning'),
    allowOutside: commonFlags.allowOutside(),
    json: commonFlags.json(),
  },
  examples: ['lab lint keepalived.conf', 'lab lint lb1/keepalived.conf lb2/keepalived.conf haproxy.cfg --strict'],
  run: ({ files }, options) => runValidate(files, options),
});

/** `lab validate` and `lab lint`: reports all errors in lab files, and lint warnings for valid ones. Does not need an engine. */
async function runValidate(
  names: readonly string[],
  options: Pick<LabOptions, 'driver' | 'dpvsPorts' | 'allowOutside'> & { json?: boolean; strict?: boolean },
): Promise<number> {
  const results = importArguments(names[0] ? names : [getCurrentLab()], options).map((name) => {
    const file = findLabFile(name);
    const result = readLabFile(file, options);
    if (!result.ok) return { file, ok: false, errors: result.error, warnings: [], notes: [], summary: '' };
    const { lab, remarks } = result.value;
    const notes = [...(lab.findings ?? []).map(({ subject, actual }) => `${subject}: ${actual}`), ...remarks];
    const summary = `${pluralize(lab.nodes.length, 'node')}, ${pluralize(listServices(lab).length, 'service')}`;
    return { file, ok: true, errors: [], warnings: lintLab(result.value), notes, summary };
  });
  if (options.json) printJson(results);
  else
    for (const { file, ok, errors, warnings, notes, summary } of results) {
      const lines = [`${file}: valid (${summary})`, ...notes.map(escapeToSingleLine), formatLintWarnings(warnings)];
      if (ok) print(lines.filter((line) => line !== '').join('\n'));
      else printError(errors.map(formatDiagnostic).join('\n'));
    }
  if (!results.every((r) => r.ok)) return EXIT_CODES.usage;
  return options.strict && results.some((r) => r.warnings[0] ?? r.notes[0]) ? EXIT_CODES.failed : EXIT_CODES.ok;
}
