import { describeDeprecation, getAliases, getOldNames } from '../../core/deprecations.ts';
import { LINT_RULE_IDS, type LintRuleId } from '../../core/model/keywords.ts';
import { collectLabSecrets } from '../../core/model/lab-secrets.ts';
import { type Diagnostic, redactDiagnostic } from '../diagnostic.ts';
import { type CustomConfigs, readCustomConfigs } from '../keepalived/custom-configs.ts';
import { type ConfigLocation, toDisplayPath } from '../keepalived/source-location.ts';
import type { LabFile } from '../read.ts';
import type { LintRule } from './rule.ts';
import { dpvsRules } from './rules/dpvs.ts';
import { healthRules } from './rules/health.ts';
import { keepalivedConfRules } from './rules/keepalived-conf.ts';
import { routeRules } from './rules/routes.ts';
import { scriptRules } from './rules/scripts.ts';
import { serviceRules } from './rules/services.ts';
import { vrrpRules } from './rules/vrrp.ts';

/** Every rule by its ID. */
const lintRules: Readonly<Record<LintRuleId, LintRule>> = {
  ...vrrpRules,
  ...keepalivedConfRules,
  ...serviceRules,
  ...healthRules,
  ...routeRules,
  ...scriptRules,
  ...dpvsRules,
};

const IGNORE_DIRECTIVES = ['lint_ignore', ...getOldNames('lintComment', 'lint_ignore')].join('|');

/** A lint finding, with an explanation, a suggested fix and a way to suppress it. */
export interface LintWarning extends Diagnostic {
  readonly id: LintRuleId;
  readonly reason: string;
  readonly fix: string;
  /** The top-level lab file entry that suppresses the rule. */
  readonly suppression: string;
}

/**
 * Returns a lab's lint warnings, except those suppressed globally or inline. Ordered by rule, then by position in the
 * lab.
 */
export function lintLab({ lab, source, folder }: LabFile): readonly LintWarning[] {
  const configs = readCustomConfigs(lab, folder);
  const subject = { lab, configs: configs.directors, rejectedKeywords: configs.rejectedKeywords };
  const redactor = collectLabSecrets(lab);
  return LINT_RULE_IDS.filter((id) => lab.lintSuppressions?.[id] === undefined).flatMap((id) => {
    const { reason, fix, find } = lintRules[id];
    const suppression = `lint_ignore: { ${id}: "the reason" }`;
    const warnings = find(subject).flatMap(({ location, message }) => {
      const isInLabFile = 'path' in location;
      const diagnostic = isInLabFile
        ? source.createDiagnostic(location.path, message, location.anchor)
        : createLineDiagnostic(configs, location.configLine, message);
      const lines = isInLabFile ? source.lines : getConfigLines(configs, location.configLine.file);
      return isSuppressedInline(lines, diagnostic.location?.line ?? 0, id)
        ? []
        : [{ ...redactDiagnostic(diagnostic, redactor), id, reason, fix, suppression }];
    });
    // Members of a virtual_server_group share source lines, so remove duplicates.
    const toKey = ({ file, location, message }: LintWarning) =>
      `${file}:${location?.line}:${location?.column} ${message}`;
    return warnings.filter((a, i) => warnings.findIndex((b) => toKey(a) === toKey(b)) === i);
  });
}

/** Returns whether a suppression comment with a reason is on the line, or in the comment block above it. */
function isSuppressedInline(lines: readonly string[], line: number, id: LintRuleId): boolean {
  const ids = [id, ...getOldNames('lintRule', id)].join('|');
  const suppression = new RegExp(`[#!]\\s*(?:${IGNORE_DIRECTIVES}) (?:${ids}):\\s*\\S`);
  let start = line - 1;
  while (/^\s*[#!]/.test(lines[start - 1] ?? '')) start--;
  return lines.slice(start, line).some((text) => suppression.test(text));
}

function getConfigLines({ files }: CustomConfigs, file: string): readonly string[] {
  return (
    files
      .find((f) => f.localPath === file)
      ?.bytes.toString('utf8')
      .split(/\r?\n/) ?? []
  );
}

/** Creates a diagnostic that spans one line of a keepalived configuration. */
function createLineDiagnostic(configs: CustomConfigs, { file, line }: ConfigLocation, message: string): Diagnostic {
  const text = getConfigLines(configs, file)[line - 1]?.trimEnd() ?? '';
  const indent = text.length - text.trimStart().length;
  return {
    file: toDisplayPath(file),
    message,
    location: { line, column: indent + 1, length: Math.max(1, text.length - indent) },
    source: text,
  };
}

/** Finds deprecated names in a lab file, and in the suppression comments of it and its keepalived configurations. */
export function findDeprecations({ lab, source, folder }: LabFile): readonly Diagnostic[] {
  const configs = readCustomConfigs(lab, folder);
  return [
    ...source.deprecations,
    ...findDeprecatedComments(source.file, source.lines),
    ...configs.files.flatMap(({ localPath }) =>
      findDeprecatedComments(toDisplayPath(localPath), getConfigLines(configs, localPath)),
    ),
  ];
}

function findDeprecatedComments(file: string, lines: readonly string[]): readonly Diagnostic[] {
  const comment = new RegExp(`[#!]\\s*(${IGNORE_DIRECTIVES}) ([a-z-]+):`);
  const aliases = new Map([...getAliases('lintComment'), ...getAliases('lintRule')]);
  return lines.flatMap((text, i) => {
    const match = comment.exec(text);
    if (!match) return [];
    return match.slice(1).flatMap((oldName) => {
      const newName = aliases.get(oldName);
      if (newName === undefined) return [];
      const column = text.indexOf(oldName, match.index) + 1;
      return [
        {
          file,
          message: describeDeprecation(oldName, newName),
          location: { line: i + 1, column, length: oldName.length },
        },
      ];
    });
  });
}

/** Generates the Markdown reference of all lint rules. */
export function renderLintReference(): string {
  const sections = LINT_RULE_IDS.map((id) => {
    const { title, reason, fix } = lintRules[id];
    return `## ${id}\n\n${title.charAt(0).toUpperCase()}${title.slice(1)}.\n\n${reason}\n\n**Fix:** ${fix}\n`;
  });
  return `# Lint rules

\`lab validate\`, \`lab import\`, \`lab up\` and \`lab test\` warn about settings in a lab file or a director's
keepalived.conf that are valid but probably unintended. Warnings do not affect the exit code.
To suppress a rule for the whole lab, list its ID with a reason:

    lint_ignore:
      equal-priorities: this lab shows that the first master keeps the role

To suppress a single warning in either file, add a comment on the same line or the line above:

    # lint_ignore slow-health: these servers never time out
    health: { tcp: 3s, interval: 1s }

This page is generated from the rules in \`src/config/lint/\` by \`npx vitest run test/unit/config/lint.test.ts -u\`.

${sections.join('\n')}`;
}
