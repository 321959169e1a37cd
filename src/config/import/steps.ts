// Building blocks of the steps of an imported scenario, in the notation of the lab file.
import { formatEndpoint } from '../../core/net/cidr.ts';
import type { VirtualServerConfig } from '../keepalived/config-model.ts';
import type { ConfigLocation } from '../keepalived/source-location.ts';
import type { ImportContext, ProbeTarget } from './context.ts';
import type { SharedVrrpInstance } from './directors.ts';
import type { ImportListItem } from './document.ts';
import type { NamedVirtualServer } from './input.ts';

/**
 * Starts keepalived again after a script has stopped it. It resigns a second before it exits, and after SIGKILL its
 * child processes keep their pid files for as long.
 */
export const RESTART_KEEPALIVED =
  'svc stop keepalived && while pidof -q keepalived; do sleep 0.1; done && svc start keepalived';

/**
 * Creates a step that is left out, with a warning, if it is invalid. `part` is a description for that warning, then a
 * colon and a key. Steps with the same part are left out together.
 */
export function createStep(part: string, location: ConfigLocation | undefined, value: object): ImportListItem {
  const origin = { kind: 'lab', name: 'the scenario', part } as const;
  const [only, second] = Object.entries(value).filter(([, setting]) => setting !== undefined);
  return only && !second ? { key: only[0], value: only[1], location, origin } : { value, location, origin };
}

/** The steps that test a mechanism: with faults, or else with commands during which the probe is paused. */
export interface StepGroups {
  readonly faults: readonly ImportListItem[];
  readonly commands: readonly ImportListItem[];
}

/** Runs a command that may interrupt services. */
export function buildCommandStep(on: string, command: string, title: string): object {
  return { run: { on, command, title }, probe: false };
}

/** Expects a response from an address within an election period. */
export function buildRequestCheck({ client, address }: ProbeTarget, { instances, probePort }: ImportContext): object {
  const advertSeconds = Math.max(...instances.map(({ instance }) => instance.advertIntervalMs)) / 1000;
  const command = `curl -gfsS -m 1 http://${formatEndpoint(address.text, probePort)}/`;
  const title = `${client} gets a response from ${address.text}`;
  return { run: { on: client, command, title, within: `${Math.ceil(4 * advertSeconds) + 2}s` } };
}

export function listInstanceServices({ instance }: SharedVrrpInstance, { services }: ImportContext) {
  return services.filter(({ config }) => instance.vips.some(({ address }) => address.text === config.vip.text));
}

/** Returns the name of a service that must fail over with an instance. */
export function findMovingService(shared: SharedVrrpInstance, context: ImportContext): string | undefined {
  const service = listInstanceServices(shared, context).find((s) => !hasPinnedServer(s, context));
  return (service ?? context.probeTargets.find((t) => t.shared === shared))?.name;
}

/** Returns whether a real server's gateway is one specific director, so that the service cannot fail over. */
export function hasPinnedServer({ config }: NamedVirtualServer, { topology, pinnedServers }: ImportContext): boolean {
  return config.realServers
    .flatMap((r) => topology.servers.get(r.address.text) ?? [])
    .some((s) => pinnedServers.has(s));
}

/** Returns an instance's members by descending priority. */
export function rankMembers({ members }: SharedVrrpInstance): SharedVrrpInstance['members'] {
  return members.toSorted((a, b) => b.priority - a.priority);
}

/** Returns whether the same director is master whenever all are healthy. */
export function hasFixedMaster(shared: SharedVrrpInstance): boolean {
  const [first, second] = rankMembers(shared);
  return first?.priority !== second?.priority && (first?.instance.preempt || first?.instance.startsAsMaster) === true;
}

/**
 * Returns the longest time in which the health checks of a service notice a change. A server returns after each of its
 * pages has responded, one per interval, and the interval in progress.
 */
export function maxDetectionMs({ realServers, intervalMs }: VirtualServerConfig): number {
  const checkers = realServers.flatMap((r) => r.checkers);
  return Math.max(
    ...checkers.map(
      (c) => (c.intervalMs ?? intervalMs) * (c.pages.length + 1) + c.retry * c.retryDelayMs + c.timeoutMs,
    ),
  );
}
