import type { Director } from '../import/conf.ts';
import type { Notes } from '../import/notes.ts';
import type { Place } from '../import/source-location.ts';
import type { Path } from '../lab/source.ts';
import type { Lab } from '../model/lab.ts';
import type { AdviceId } from '../model/words.ts';

/** The input of a lint rule. */
export interface Subject {
  readonly lab: Lab;
  /** The parsed custom keepalived.conf of each director that has one. */
  readonly confs: ReadonlyMap<string, Director>;
  /** Keywords in those files that keepalived would not accept. */
  readonly refused: Notes['refused'];
}

/** Where a finding is: in the lab file, or on a line of a keepalived.conf. */
export type At = { readonly path: Path; readonly where: 'key' | 'value' } | { readonly place: Place };

/** One violation of a lint rule. */
export interface Finding {
  readonly at: At;
  /** Describes the problem in this lab and its consequence. */
  readonly message: string;
}

/** Detects a configuration that is valid but probably unintended. */
export interface Rule {
  readonly id: AdviceId;
  /** A short heading. */
  readonly title: string;
  /** Why the problem matters, with a source. */
  readonly why: string;
  /** What to do instead. */
  readonly instead: string;
  find(subject: Subject): readonly Finding[];
}

/** Returns the location of a key in the lab file. */
export function keyAt(...path: Path): At {
  return { path, where: 'key' };
}

/** Returns the location of a value in the lab file. */
export function valueAt(...path: Path): At {
  return { path, where: 'value' };
}
