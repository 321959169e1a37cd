import { describeMatchingModes, modes } from '../../core/modes/index.ts';
import type { CheckerConfig, RealServerConfig, VirtualServerConfig } from '../keepalived/config-model.ts';
import type { Omission } from '../keepalived/syntax-tree.ts';
import { explainCheckerFailure, findUnusablePrograms } from './health.ts';
import type { ImportInput } from './input.ts';

/**
 * Finds the statements that must be commented out for services to work in the lab: health checks that the lab's servers
 * cannot pass, unsupported features and references to missing programs.
 */
export function findOmissions({
  directors,
  programs,
  watchedProcesses,
}: Pick<ImportInput, 'directors' | 'programs' | 'watchedProcesses'>): readonly Omission[] {
  const configs = directors.map((p) => p.config);
  const services = configs.flatMap((d) => d.services);
  const unusable = findUnusablePrograms(configs, programs, watchedProcesses);
  return [
    ...services.flatMap((service) => [
      ...service.unsupported,
      ...findDuplicateServers(service),
      ...findCheckerOmissions(service, programs),
    ]),
    ...unusable
      .filter(({ statement }) => statement.tokens[0] !== 'misc_path') // findCheckerOmissions removes the entire check.
      .map(({ path, watchedProcess, statement, references }) => ({
        statement,
        related: references,
        text:
          watchedProcess === undefined
            ? `${path} was not found next to the configuration or in the node image`
            : `it checks for ${watchedProcess}, which does not run on the lab's directors`,
      })),
  ];
}

/** A real server's endpoint and forwarding mode. */
type ServerEndpoint = Pick<RealServerConfig, 'address' | 'port' | 'mode'>;

/** Why a second real server at the same address is skipped. */
export const DUPLICATE_SERVER_REASON = `two real servers at the same address need different ports, which only ${describeMatchingModes((m) => m.mapsPorts, 'and')} support`;

/** Returns whether two real servers would be indistinguishable in the lab. */
export function isDuplicateServer(a: ServerEndpoint, b: ServerEndpoint): boolean {
  const bothMapPorts = [a, b].every((r) => modes[r.mode].mapsPorts);
  return a.address.text === b.address.text && (a.port === b.port || !bothMapPorts);
}

/** Finds the real servers that duplicate an earlier one in the same service. */
export function findDuplicateServers({ realServers }: VirtualServerConfig): readonly Omission[] {
  return realServers
    .filter((realServer, i) => realServers.findIndex((r) => isDuplicateServer(r, realServer)) < i)
    .map(({ statement, address }) => ({ statement, text: `${DUPLICATE_SERVER_REASON} (${address.text})` }));
}

function findCheckerOmissions(service: VirtualServerConfig, programs: ReadonlySet<string>): readonly Omission[] {
  return service.realServers.flatMap((realServer) =>
    realServer.checkers.flatMap((check: CheckerConfig): readonly Omission[] => {
      const text = explainCheckerFailure(check, service, realServer, programs);
      return text === undefined ? check.contentRequirements : [{ statement: check.statement, text }];
    }),
  );
}
