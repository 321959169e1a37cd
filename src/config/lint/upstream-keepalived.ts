import type { Lab } from '../../core/model/lab.ts';
import { getDirectors } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
import type { DirectorConfig } from '../keepalived/config-model.ts';
import type { ConfigStatement } from '../keepalived/syntax-tree.ts';
import type { LintFinding, LintSubject } from './rule.ts';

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

/** Creates a finding on the line of a statement. */
export function reportAt({ location }: Pick<ConfigStatement, 'location'>, message: string): LintFinding {
  return { location: { configLine: location }, message };
}
