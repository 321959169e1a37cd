import { modes, modesThat } from '../modes/index.ts';
import type { CheckerConfig, RealServerConfig, VirtualServerConfig } from './conf.ts';
import type { ImportInput } from './given.ts';
import { missing, unmet } from './health.ts';
import type { Omission } from './syntax-tree.ts';

/**
 * Finds the statements that must be commented out for services to work in the lab: health checks that the lab's servers
 * cannot pass, unsupported features and references to missing programs.
 */
export function omissionsIn({
  parties,
  programs,
  sought,
}: Pick<ImportInput, 'parties' | 'programs' | 'sought'>): readonly Omission[] {
  const directors = parties.map((p) => p.director);
  const services = directors.flatMap((d) => d.services);
  const absent = missing(directors, programs, sought);
  return [
    ...services.flatMap((service) => [...service.unsupported, ...duplicates(service), ...checks(service, programs)]),
    ...absent
      .filter(({ at }) => at.words[0] !== 'misc_path') // findCheckerOmissions removes the entire check.
      .map(({ path, seeks, at, named }) => ({
        ...{ at, with: named },
        text:
          seeks === undefined
            ? `${path} was not found next to the configuration or in the node image`
            : `it checks for ${seeks}, which does not run on the lab's directors`,
      })),
  ];
}

/** A real server's endpoint and forwarding mode. */
type ServerEndpoint = Pick<RealServerConfig, 'address' | 'port' | 'mode'>;

/** Why a second real server at the same address is skipped. */
export const DUPLICATES = `two real servers at the same address need different ports, which only ${modesThat((m) => m.mapsPorts, 'and')} support`;

/** Returns whether two real servers would be indistinguishable in the lab. */
export function isDuplicate(a: ServerEndpoint, b: ServerEndpoint): boolean {
  const mapped = [a, b].every((r) => modes[r.mode].mapsPorts);
  return a.address.text === b.address.text && (a.port === b.port || !mapped);
}

/** Finds the real servers that duplicate an earlier one in the same service. */
export function duplicates({ reals }: VirtualServerConfig): readonly Omission[] {
  return reals
    .filter((real, i) => reals.findIndex((r) => isDuplicate(r, real)) < i)
    .map(({ at, address }) => ({ at, text: `${DUPLICATES} (${address.text})` }));
}

function checks(service: VirtualServerConfig, programs: ReadonlySet<string>): readonly Omission[] {
  return service.reals.flatMap((real) =>
    real.checkers.flatMap((check: CheckerConfig): readonly Omission[] => {
      const text = unmet(check, service, real, programs);
      return text === undefined ? check.wants : [{ at: check.at, text }];
    }),
  );
}
