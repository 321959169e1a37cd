/** Variants in which a warning appears, and their cured twins. See "Variants" in CONTRIBUTING.md. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { CheckResult } from '../../src/core/events.ts';
import type { CheckId } from '../../src/core/model/checks.ts';
import { type Files, importOwnFiles, writeOwnFiles } from './own-files.ts';
import type { Outcome, Variant, WarningSite } from './variant.ts';

/** A small lab that gets one warning. */
interface WarningCase extends WarningSite {
  /** Tells the cases of one warning apart, such as `in nginx`. */
  readonly title?: string;
  /** The files are imported, unless one of them is lab.yaml. */
  readonly files: Files;
  readonly editLabFile?: (text: string) => string;
  /** Further options of `lab test`. */
  readonly flags?: readonly string[];
  /** `failed` if the files promise to prevent the harm. The default is `warning`. */
  readonly verdict?: 'warning' | 'failed';
  /** Set if another check fails. */
  readonly exitCode?: 1;
}

/** The edit that the table of warnings recommends. */
interface Cure {
  readonly editFiles?: (files: Files) => Files;
  /** Runs after the `editLabFile` of the case. */
  readonly editLabFile?: (text: string) => string;
  /** The ID that the check has once its outage has a limit, such as `fault.outage` for `fault.impact`. */
  readonly check?: CheckId;
  /** `measured` if no timer limits the outage of the cured lab. The default is `passed`. */
  readonly verdict?: 'passed' | 'measured';
}

/** A measured outage has no limit, but one as long as that of the warning `long-outage` is no cure. */
const MAX_CURED_OUTAGE_MS = 30_000;

function listResults({ results }: Outcome, { step, check }: WarningSite): readonly CheckResult[] {
  const title = new RegExp(step, 'i');
  return results.filter((result) => result.id === check && title.test(result.step));
}

/** What a case in the table of another group shows about a warning. */
export interface WarningRole {
  readonly warns?: WarningSite | undefined;
  readonly cures?: WarningSite | undefined;
}

/** Returns a variant that must also report the warning that its case names, or have cured it. */
export function withWarningRole(variant: Variant, { warns, cures }: WarningRole): Variant {
  if (warns) return withWarning(variant, warns);
  return cures ? withCure(variant, cures) : variant;
}

/** Returns a variant that must also report a warning. */
export function withWarning(variant: Variant, site: WarningSite, verdict: WarningCase['verdict'] = 'warning'): Variant {
  return {
    ...variant,
    warnings: [...(variant.warnings ?? []), site],
    verify(outcome) {
      const results = listResults(outcome, site).filter((result) => result.verdict === verdict);
      const warnings = results.map((result) => result.warning);
      expect(warnings, outcome.output).toContain(site.warning);
      variant.verify(outcome);
    },
  };
}

/** Returns a variant that must also run a check, pass it, and not report the warning anywhere. */
export function withCure(variant: Variant, site: WarningSite, verdict: Cure['verdict'] = 'passed'): Variant {
  return {
    ...variant,
    cures: [...(variant.cures ?? []), site],
    verify(outcome) {
      const verdicts = new Set(listResults(outcome, site).map((result) => result.verdict));
      // A check that may only measure can also pass, in another phase or in another run.
      if (verdict === 'measured' && verdicts.delete('passed')) verdicts.add('measured');
      expect([...verdicts], outcome.output).toEqual([verdict]);
      expect(
        outcome.results.map((result) => result.warning),
        outcome.output,
      ).not.toContain(site.warning);
      const measured = listResults(outcome, site).filter((result) => result.verdict === 'measured');
      for (const { metrics } of measured)
        expect(metrics?.['outageMs'] ?? 0, outcome.output).toBeLessThan(MAX_CURED_OUTAGE_MS);
      expect(outcome.code, outcome.output).toBe(0);
      variant.verify(outcome);
    },
  };
}

function createVariant(
  { warning, title, files, editLabFile, step, flags = [] }: WarningCase,
  outcome: 'appears' | 'is cured',
  exitCode: number,
): Variant {
  return {
    title: [warning, title, outcome].filter(Boolean).join(' '),
    async write(folder) {
      const configs = writeOwnFiles(folder, files);
      const lab = 'lab.yaml' in files ? folder : await importOwnFiles(folder, configs);
      const labFile = join(lab, 'lab.yaml');
      if (editLabFile) writeFileSync(labFile, editLabFile(readFileSync(labFile, 'utf8')));
      return [lab, '--grep', step, ...flags];
    },
    verify: ({ code, output }) => expect(code, output).toBe(exitCode),
  };
}

/** Defines the variant `WARNING appears`. */
function defineWarning(warningCase: WarningCase): Variant {
  const { warning, step, check, verdict } = warningCase;
  const variant = createVariant(warningCase, 'appears', warningCase.exitCode ?? (verdict === 'failed' ? 1 : 0));
  return withWarning(variant, { warning, step, check }, verdict);
}

/** Defines the variants `WARNING appears` and `WARNING is cured`, which run the same step and differ only in the cure. */
export function defineWarningPair(pair: WarningCase & { readonly cure: Cure }): readonly Variant[] {
  const { warning, step, files, cure } = pair;
  const labFileEdits = [pair.editLabFile, cure.editLabFile].filter((edit) => edit !== undefined);
  const cured: WarningCase = {
    ...pair,
    files: cure.editFiles?.(files) ?? files,
    editLabFile: (text) => labFileEdits.reduce((edited, edit) => edit(edited), text),
  };
  const site = { warning, step, check: cure.check ?? pair.check };
  return [defineWarning(pair), withCure(createVariant(cured, 'is cured', 0), site, cure.verdict)];
}

/**
 * Returns an edit that replaces every occurrence of a text in all files. `$&` in the replacement is the match.
 * The edit throws if no file has the text.
 */
export function replaceInFiles(search: string | RegExp, replacement: string): (files: Files) => Files {
  return (files) => {
    const edited = Object.entries(files).map(([name, text]) => [name, text.replaceAll(search, replacement)] as const);
    if (edited.every(([name, text]) => text === files[name])) throw new Error(`no file contains ${search}`);
    return Object.fromEntries(edited);
  };
}
