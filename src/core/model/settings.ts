// Compares what running programs report about themselves.

import type { Settings } from './change.ts';

/** A side is undefined if it does not have the subject. */
export interface Difference {
  readonly subject: string;
  readonly before: string | undefined;
  readonly after: string | undefined;
}

export function compareSettings(before: Settings = {}, after: Settings = {}): readonly Difference[] {
  return Object.keys({ ...before, ...after }).flatMap((subject) =>
    before[subject] === after[subject] ? [] : { subject, before: before[subject], after: after[subject] },
  );
}

/** Describes how a reloaded program (`after`) differs from a fresh start (`before`). */
export function describeUnapplied({ subject, before, after }: Difference): string {
  if (before === undefined) return `${subject} is still there`;
  if (after === undefined) return `${subject} is missing`;
  const [expected, actual] = [subtractValue(before, after), subtractValue(after, before)];
  if (!actual) return `${subject} lacks ${expected}`;
  return `${subject} ${expected ? `has ${actual} instead of ${expected}` : `still has ${actual}`}`;
}

/** Returns the parts of a setting's value that another value lacks. */
export function subtractValue(value: string, other: string): string {
  return value
    .split(', ')
    .filter((part) => !other.split(', ').includes(part))
    .join(', ');
}
