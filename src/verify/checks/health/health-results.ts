import { ObservationError } from '../../../core/errors/observation-error.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { getDirectors, getNode } from '../../../core/model/lookup.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { pluralize } from '../../../core/text/pluralize.ts';
import type { Action } from '../../actions/action.ts';
import type { DirectorCheckers } from '../../actions/health-checkers.ts';
import { maxFirstResultMs, waitForHealthResults } from '../../actions/health-checkers.ts';
import { findServerWeight } from '../../analysis/tables.ts';
import type { ActionResult, Recording } from '../../recording/recording.ts';
import type { Evaluation, Prerequisite, Stage } from '../check.ts';

const STATE_DESCRIPTIONS = {
  down: 'fails',
  retrying: 'is being retried',
  pending: 'has no result',
  suspended: 'is suspended',
  passing: 'passes',
};

export function getHealthPrerequisites(lab: Lab, service: VirtualService): readonly Prerequisite[] {
  return canHaveHealthChecks(lab, service) ? [{ id: 'health.result', subject: service.name }] : [];
}

function canHaveHealthChecks(lab: Lab, service: VirtualService): boolean {
  return getDirectors(lab).some((d) => service.health || d.keepalived);
}

/** Checks that the health checks pass. Until each has run, a working service may be about to lose its real servers. */
export function planHealthResults(lab: Lab, service: VirtualService): readonly Stage[] {
  if (!canHaveHealthChecks(lab, service)) return [];
  const action: Action<readonly DirectorCheckers[]> = {
    name: `health checkers ${service.name}`,
    run: (testbed) => waitForHealthResults(testbed, [service], { bail: true }),
  };
  const check = {
    id: 'health.result',
    subject: service.name,
    expected: 'every health check has run, and its latest result is a success',
    evaluate: (recording: Recording) => evaluateResults(recording, service, recording.result(action)),
  };
  return [{ waitingFor: 'the first result of each health check', actions: [action], checks: [check] }];
}

function evaluateResults(
  recording: Recording,
  service: VirtualService,
  { value: states, startUs, endUs }: ActionResult<readonly DirectorCheckers[]>,
): Evaluation {
  if (states.length === 0) return { verdict: 'failed', actual: 'no director is master, so none runs health checks' };
  const all = states.flatMap(({ director, checkers = [] }) => checkers.map((c) => ({ ...c, director })));
  const inState = (...wanted: readonly string[]) => all.filter((c) => wanted.includes(c.state));
  const passing = inState('passing');
  // Report only the worst kind: the wait ends at the first failure, and backups may suspend their checks.
  const failing = [inState('down'), inState('retrying', 'pending'), passing.length > 0 ? [] : all].find(
    (list) => list.length > 0,
  );
  const directors = states.map((s) => s.director);
  if (failing) {
    const findNode = (address: string) => service.realServers.find((r) => r.address === address)?.node ?? address;
    const nodes = failing.flatMap((c) => [c.director, findNode(c.realServer)]);
    const delayMs = Math.max(...failing.map((c) => c.timeoutMs + c.intervalMs));
    return {
      verdict: 'failed',
      actual: failing
        .map(
          (c) =>
            `${c.director}: ${c.method} of ${findNode(c.realServer)}${c.destination && ` (${c.destination})`} ${STATE_DESCRIPTIONS[c.state]}`,
        )
        .join('; '),
      timing: { startUs, endUs, nodes, delayMs },
    };
  }
  const problems = states.flatMap((s) =>
    findUncheckedServers(recording, service, s).map((text) => `${s.director}: ${text}`),
  );
  if (problems.length > 0) return { verdict: 'failed', actual: problems.join('; ') };
  if (states.some((s) => s.uptimeMs !== undefined && !s.checkers))
    return { verdict: 'passed', actual: 'every real server is in service after the first round of health checks' };
  const value = pluralize(passing.length, 'health check');
  if (passing.length === 0)
    return { verdict: 'measured', value, actual: 'keepalived runs no health checks for this service' };
  return { verdict: 'passed', value, actual: `${value} passed on ${directors.join(', ')}` };
}

/** Describes the real servers for which a director reports no checker, unless that is expected. */
function findUncheckedServers(
  recording: Recording,
  service: VirtualService,
  { director, uptimeMs, checkers }: DirectorCheckers,
): readonly string[] {
  const { health } = service;
  if (uptimeMs === undefined)
    return health && !getNode(recording.lab, director).manual ? ['keepalived is not running its health checks'] : [];
  const servers = service.realServers.map((r) => ({
    ...r,
    listed: findServerWeight(recording.table(director), service, r),
  }));
  if (!checkers) {
    if (!health || uptimeMs < maxFirstResultMs(health))
      throw new ObservationError(`keepalived on ${director} did not report the state of its health checks`);
    return servers
      .filter((r) => r.listed === 'none' || (r.listed === 0 && r.weight > 0))
      .map((r) => `${r.node} is out of service`);
  }
  if (!health || health.probe.kind === 'custom') return [];
  // A director may check itself at a loopback address. Servers that are not in the table are left to table.servers.
  return servers
    .filter((r) => r.listed !== 'none' && r.node !== director && !checkers.some((c) => c.realServer === r.address))
    .map((r) => `${r.node} has no health check`);
}
