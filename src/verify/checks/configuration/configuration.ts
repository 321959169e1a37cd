import type { Lab } from '../../../core/model/lab.ts';
import { getDirectors } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { FileFinding } from '../../../core/model/user-files.ts';
import { getDriver } from '../../../nodes/drivers/index.ts';
import { hasStartupScript } from '../../../nodes/keepalived/custom-conf.ts';
import { CONFIG_LOAD_TIMEOUT_MS, parseConfigLoads } from '../../../nodes/keepalived/log.ts';
import { concernsIneffectiveStatement, restoreSourcePaths } from '../../../nodes/keepalived/source-paths.ts';
import { explainUnknownKeyword } from '../../../nodes/keepalived/versions.ts';
import type { Recording } from '../../recording/recording.ts';
import type { Check, Evaluation } from '../check.ts';

/** Checks that the user's configuration files were loaded without warnings. */
export function buildConfigurationChecks(lab: Lab, subject: string): readonly Check[] {
  return [...buildKeepalivedChecks(getDirectors(lab), subject, lab.isStrict), ...buildDataPlaneChecks(lab)];
}

/** A director is up only after its data plane has read its configuration, so there is nothing to wait for. */
function buildDataPlaneChecks(lab: Lab): readonly Check[] {
  return getDirectors(lab).flatMap((node) => {
    const { dpvsConf } = node;
    const { findConfigWarnings } = getDriver(node);
    if (!dpvsConf || !findConfigWarnings) return [];
    const evaluate = (recording: Recording): Evaluation => {
      recording.requireCollector('log', node.name);
      const log = recording.logs(node.name).map(({ text }) => text);
      const { warnings, hidingSettings } = findConfigWarnings(dpvsConf, log);
      if (warnings.length > 0) return { verdict: 'failed', actual: warnings.join('; ') };
      if (hidingSettings.length === 0) return { verdict: 'passed', actual: 'no warnings' };
      const actual = `warnings cannot be seen with ${hidingSettings.join(' and ')}`;
      return { verdict: 'measured', value: 'not checked', actual };
    };
    const expected = `DPVS loads ${dpvsConf.path} on ${node.name} without warnings`;
    return { id: 'configuration.clean', subject: node.name, expected, evaluate };
  });
}

/**
 * Checks that keepalived loaded custom configurations without warnings. An unknown keyword, a script that is not
 * allowed to run or a missing interface shows up only in the log, yet can break every later check.
 */
export function buildKeepalivedChecks(
  directors: readonly LabNode[],
  subject: string,
  isStrict = false,
): readonly Check[] {
  const nodes = directors.filter((d) => d.keepalived !== undefined);
  if (nodes.length === 0) return [];
  const evaluate = (recording: Recording): Evaluation => {
    const startups = nodes.map((node) => {
      recording.requireCollector('log', node.name);
      const lines = recording.logs(node.name).filter(({ text }) => text.startsWith('keepalived: '));
      const loads = parseConfigLoads(lines.map(({ text }) => text));
      const latest = loads.at(-1);
      // A reload repeats every warning except those about a startup script.
      const startup = hasStartupScript(node) ? loads.findLast(({ kind }) => kind === 'startup') : undefined;
      const warnings = [...new Set([startup, latest].flatMap((load) => load?.warnings ?? []))];
      // The absence of warnings proves something only while keepalived runs.
      const last = lines.at(-1);
      const endUs = last?.text.startsWith('keepalived: ended ') ? last.timeUs : recording.nowUs;
      const ageUs = endUs - ((latest && lines[latest.lineIndex])?.timeUs ?? endUs);
      return { node, warnings, isOver: latest?.complete || ageUs >= 1000 * CONFIG_LOAD_TIMEOUT_MS };
    });
    const starting = startups.find((s) => !s.isOver);
    const all = startups.flatMap(({ node, warnings }) =>
      warnings.map((w) => ({
        text: `${node.name}: ${restoreSourcePaths(node, w)}`,
        isHarmless: concernsIneffectiveStatement(node, w),
      })),
    );
    const actual = all
      .sort((a, b) => Number(a.isHarmless) - Number(b.isHarmless))
      .map(({ text }) => text)
      .join('; ');
    const hint = explainUnknownKeyword(actual);
    if (all.some(({ isHarmless }) => isStrict || !isHarmless))
      return { verdict: 'failed', actual: hint ? `${actual} (${hint})` : actual, final: !starting };
    if (starting)
      return { verdict: 'inconclusive', actual: `keepalived on ${starting.node.name} did not log its startup` };
    if (actual)
      return {
        verdict: 'measured',
        value: `warning: ignored without effect, which fails with --strict: ${actual}`,
        actual,
      };
    return { verdict: 'passed', actual: 'no warnings' };
  };
  const expected = `keepalived loads ${nodes.map((n) => `${n.keepalived?.path} on ${n.name}`).join(' and ')} without warnings`;
  return [{ id: 'configuration.clean', subject, expected, waitMs: 2 * CONFIG_LOAD_TIMEOUT_MS, evaluate }];
}

const FINDING_EXPECTATIONS: Readonly<Record<FileFinding['id'], string>> = {
  'files.match': "the directors' files have the values that the lab file states",
  'files.tested': 'the lab can test it, or `untested` in the lab file names it',
  'script.works': 'the script succeeds with everything that it looks for, and a tracked one fails without any of it',
};

export function buildFindingCheck({ id, subject, verdict, actual }: FileFinding): Check {
  return { id, subject, expected: FINDING_EXPECTATIONS[id], evaluate: () => ({ verdict, actual }) };
}
