import { adviceOn, findDeprecations } from '../advice/advise.ts';
import { counted } from '../counted.ts';
import { EXIT } from '../failure.ts';
import { formatDiagnostic } from '../lab/diagnostic.ts';
import { findLabFile, readLabFile } from '../lab/read.ts';
import { adviceText } from '../output/advice.ts';
import { warnDeprecatedInFile } from '../output/deprecation-warnings.ts';
import { complain, print, printJson } from '../output/print.ts';

/** `lab validate`: reports all errors in lab files, and lint warnings for valid ones. Does not need an engine. */
export async function validate(
  names: readonly string[],
  options: { json?: boolean; allowOutside?: boolean },
): Promise<number> {
  const results = names.map((name) => {
    const file = findLabFile(name);
    const result = readLabFile(file, options);
    if (result.ok) warnDeprecatedInFile(findDeprecations(result.value));
    const lab = result.ok ? result.value.lab : undefined;
    return {
      file,
      ok: result.ok,
      errors: result.ok ? [] : result.error,
      warnings: result.ok ? adviceOn(result.value) : [],
      summary: lab ? `${counted(lab.nodes.length, 'node')}, ${counted(lab.services.length, 'service')}` : '',
    };
  });
  if (options.json) printJson(results);
  else {
    for (const r of results) {
      if (r.ok) print([`${r.file}: valid (${r.summary})`, adviceText(r.warnings)].filter((t) => t !== '').join('\n'));
      else complain(r.errors.map(formatDiagnostic).join('\n'));
    }
  }
  return results.every((r) => r.ok) ? EXIT.ok : EXIT.usage;
}
