import type { GeneratedFiles, SettingDifference } from '../common/generated-files.ts';

/** Matches the lines that do not affect routing, that any file may have otherwise, or that may be secret. */
const IGNORED_LINE = /^(!|log|hostname|exit|$)|router-id|password|key/;

function compareFile(path: string, lines: readonly string[], expected: string): readonly SettingDifference[] {
  const expectedLines = expected.split('\n').map((line) => line.trim());
  const withoutValue = (line: string) => line.replace(/( [\d.]+)+$/, '');
  return expectedLines
    .filter((line) => !lines.includes(line) && !IGNORED_LINE.test(line))
    .map((line) => {
      const changed = lines.find((own) => !expectedLines.includes(own) && withoutValue(own) === withoutValue(line));
      return { cause: 'routing', text: `${path} ${changed ? `has "${changed}" instead of` : 'is missing'} "${line}"` };
    });
}

export const FRR_GENERATED_FILES: GeneratedFiles = {
  command: "grep -H '' /etc/frr/*.conf",
  compare: (output, { node, generate }) =>
    Object.entries(generate(node)).flatMap(([path, expected]) => {
      if (!path.startsWith('/etc/frr/') || typeof expected !== 'string') return [];
      const lines = output.split('\n').flatMap((line) => line.split(`${path}:`)[1]?.trim() ?? []);
      return compareFile(path, lines, expected);
    }),
};
