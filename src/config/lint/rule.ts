import type { Lab } from '../../core/model/lab.ts';
import { getDirectors } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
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

/** Returns the directors that run upstream keepalived. A fork may behave differently. */
export function getUpstreamDirectors(lab: Lab): readonly LabNode[] {
  return getDirectors(lab).filter((node) => !node.manual && !getDriver(node).keepalivedFork);
}

/** Returns the custom configurations that upstream keepalived reads. */
export function getUpstreamConfigs({ lab, configs }: LintSubject): readonly DirectorConfig[] {
  return getUpstreamDirectors(lab).flatMap(({ name }) => configs.get(name) ?? []);
}

/** Returns whether upstream keepalived reads a configuration that is generated from the lab file. */
export function hasGeneratedConfig({ lab, configs }: LintSubject): boolean {
  return getUpstreamDirectors(lab).some(({ name }) => !configs.has(name));
}

/** Creates a finding on a line of one of the user's files. */
export function reportAt(configLine: ConfigLocation, message: string): LintFinding {
  return { location: { configLine }, message };
}

/** Finds the sysctls in the lab file whose dotted name matches and that have this value. */
export function findSysctls({ nodes }: Lab, pattern: RegExp, value: number) {
  return nodes.flatMap((node) =>
    Object.entries(node.sysctls)
      .filter(([key, text]) => pattern.test(key.replaceAll('/', '.')) && Number(text) === value)
      .map(([key]) => ({ node, location: locateKey('nodes', node.name, 'sysctls', key) })),
  );
}
