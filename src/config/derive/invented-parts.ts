// Collects what a lab has made up: what an import has marked as a guess, what the derivation has noted, and what may fail.

import type { InventedPart } from '../../core/model/invented-parts.ts';
import type { Lab } from '../../core/model/lab.ts';
import type { Definition, DeriveContext } from './context.ts';
import { findGuessesInRules } from './firewall.ts';
import { listAbsentFiles } from './missing-files.ts';
import { findUnpreparedServers } from './reloads.ts';
import { findReplacedHealthChecks } from './scripts.ts';
import { findGuessedGateways, findGuessedMarks } from './surroundings.ts';
import { findMisplacedVips } from './vrrp.ts';

function describeOutline({ name, rejection }: Definition): InventedPart {
  return {
    kind: 'setting',
    description: `a setting that the lab cannot follow (${rejection})`,
    mayFail: { service: name, checks: ['service.responds'] },
  };
}

/**
 * Lists the invented parts of a lab. Of those that may cause a failure, the first is named.
 * @param outlined The services of which the model has only an outline.
 */
export function listInventedParts(
  lab: Lab,
  outlined: readonly Definition[],
  context: DeriveContext,
): readonly InventedPart[] {
  return [
    ...listAbsentFiles(context),
    ...findGuessesInRules(lab, context),
    ...findMisplacedVips(lab, context),
    ...findReplacedHealthChecks(lab, context),
    ...findGuessedGateways(lab, context),
    ...findGuessedMarks(lab, context),
    ...outlined.map(describeOutline),
    ...findUnpreparedServers(lab, context),
    ...context.notes.listInventedParts(),
  ];
}
