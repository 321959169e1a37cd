import { expect } from 'vitest';
import { collectLabErrors } from './lab-fixtures.ts';

/** A valid lab that tests edit to provoke errors. */
export const VALID_LAB_YAML = `lab: x
segments: { bare: none, lan: [10.0.0.0/24, "fd00::/64"], wan: [172.16.0.0/24, "fd01::/64"] }
nodes:
  c: { kind: client, lan: [10.0.0.9, "fd00::9"] }
  lb: { kind: director, lan: [10.0.0.1, "fd00::1"], wan: [172.16.0.1, "fd01::1"], lips: [10.0.0.200] }
  rs: { kind: realserver, lan: [10.0.0.2, "fd00::2"], bare: none }
services:
  web: { vip: 10.0.0.100, port: 80, mode: fnat, reals: { rs: 1 } }
  six: { vip: "fd00::100", port: 80, mode: dr, reals: { rs: 1 } }
  old: { vip: 10.0.0.99, port: 81, mode: nat, reals: { rs: 1 } }
`;

/** Replaces a substring of the valid lab. Returns the new text and the edited line number. */
export function editValidLab(from: string, to: string): { text: string; line: number } {
  const index = VALID_LAB_YAML.indexOf(from);
  if (index < 0) throw new Error(`the lab does not contain ${from}`);
  return { text: VALID_LAB_YAML.replace(from, to), line: VALID_LAB_YAML.slice(0, index).split('\n').length };
}

/** Returns the errors caused by an edit. Asserts that there is at least one and that all point to the edited line. */
export function errorsAfterEdit(from: string, to: string): string {
  const { text, line } = editValidLab(from, to);
  const errors = collectLabErrors(text);
  expect(errors).not.toEqual([]);
  for (const diagnostic of errors)
    expect(diagnostic).toMatch(new RegExp(`^lab\\.yaml:${line}:\\d+ [^\n]+\n +[^\n]+\n +~+`));
  return errors.map((m) => m.split('\n')[0]).join('\n');
}
