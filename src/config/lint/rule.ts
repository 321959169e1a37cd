import type { LintRuleId } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import type { DirectorConfig } from '../keepalived/config-model.ts';
import type { ImportNotes } from '../keepalived/notes.ts';
import type { ConfigLocation } from '../keepalived/source-location.ts';
import type { YamlPath } from '../source.ts';

/** The input of a lint rule. */
export interface LintSubject {
  readonly lab: Lab;
  /** The parsed custom keepalived.conf of each director that has one. */
  readonly configs: ReadonlyMap<string, DirectorConfig>;
  /** Keywords in those files that keepalived would not accept. */
  readonly rejectedKeywords: ImportNotes['rejectedKeywords'];
}

/** Where a finding is: in the lab file, or on a line of a keepalived.conf. */
export type LintLocation =
  | { readonly path: YamlPath; readonly anchor: 'key' | 'value' }
  | { readonly configLine: ConfigLocation };

/** One violation of a lint rule. */
export interface LintFinding {
  readonly location: LintLocation;
  /** Describes the problem in this lab and its consequence. */
  readonly message: string;
}

/** Detects a configuration that is valid but probably unintended. */
export interface LintRule {
  readonly id: LintRuleId;
  /** A short heading. */
  readonly title: string;
  /** Why the problem matters, with a source. */
  readonly reason: string;
  /** How to fix the problem. */
  readonly fix: string;
  find(subject: LintSubject): readonly LintFinding[];
}

/** Returns the location of a key in the lab file. */
export function locateKey(...path: YamlPath): LintLocation {
  return { path, anchor: 'key' };
}

/** Returns the location of a value in the lab file. */
export function locateValue(...path: YamlPath): LintLocation {
  return { path, anchor: 'value' };
}
