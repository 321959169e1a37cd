// Follows many idle connections through a change of a service's active directors or real servers.

import { listUnresponsiveNodes } from '../../cluster/faults/server-effects.ts';
import { findRoutingDomain, getPrimaryClient, isDirector, parseRealServerKey } from '../../core/model/lookup.ts';
import type { VirtualService } from '../../core/model/service.ts';
import type { TakeoverSettings } from '../../programs/drivers/driver.ts';
import { toHops } from '../analysis/hops.ts';
import { getRequestTimeoutMs } from '../analysis/requests.ts';
import type { Testbed } from '../collect/testbed.ts';
import { IDLE_CONNECTION_COUNT } from '../prediction/moved-connections.ts';
import type { Phase } from '../prediction/phases.ts';
import type { ProbeSample } from '../recording/entries.ts';
import type { Action } from './action.ts';
import { HELD_SILENCE_MS } from './outage.ts';
import { SYNC_TIMEOUT_MS } from './prepare-fault.ts';
import { addClientAddresses } from './requests.ts';

/** What became of the latest request on a connection. */
export interface ConnectionState {
  readonly port: number;
  /** The director to which the routers sent it. Absent if it reached none, or the connection had already ended. */
  readonly director?: string | undefined;
  /** The node that responded. */
  readonly server?: string | undefined;
  readonly failure?: string | undefined;
}

function getConnections(testbed: Testbed, service: VirtualService) {
  const series = { service, client: getPrimaryClient(testbed.lab, service).name };
  const timeoutMs = getRequestTimeoutMs(service, HELD_SILENCE_MS);
  return { timeoutMs, connections: testbed.probes.getIdleConnections(series) };
}

/** Adds the directors that the capture shows since `startUs`. The routes would not say where a hash sends a connection. */
async function locateConnections(
  testbed: Testbed,
  service: VirtualService,
  samples: readonly ProbeSample[],
  startUs: number,
): Promise<readonly ConnectionState[]> {
  await testbed.sync();
  const { recording, lab } = testbed;
  const requests = recording
    .packets({ startUs })
    .filter((p) => p.kind === 'tcp')
    .filter((p) => p.dst === service.vip && p.dstPort === service.port && p.payload.length > 0 && !p.outer);
  const arrivals = toHops(recording, requests).filter(({ from, to }) => isDirector(lab, to) && !isDirector(lab, from));
  const directors = new Map(arrivals.map(({ frame, to }) => [frame.srcPort, to]));
  return samples.map(({ port = 0, ok, why = 'error', server }) => ({
    port,
    director: directors.get(port),
    server: server ? parseRealServerKey(server).node : undefined,
    failure: ok ? undefined : why,
  }));
}

/** Opens connections until the service has its number, including those that have outlived an earlier fault of the step. */
export function createOpenAction({ key }: Phase, service: VirtualService): Action<readonly ConnectionState[]> {
  const run = async (testbed: Testbed) => {
    const { connections, timeoutMs } = getConnections(testbed, service);
    // A router or a scheduler may hash only the addresses.
    const addresses = ['', ...(await addClientAddresses(testbed, service))];
    const startUs = await testbed.sync();
    await connections.wake(timeoutMs);
    const length = IDLE_CONNECTION_COUNT - connections.listOpen().length;
    const sources = Array.from({ length }, (_, i) => addresses[i % addresses.length] ?? '');
    await connections.open(sources, timeoutMs);
    return locateConnections(testbed, service, connections.listOpen(), startUs);
  };
  return { name: `open idle connections to ${service.name} (${key})`, run };
}

/** Sends a request on each connection. They then close, because a director that returns must be new to those that it gets. */
export function createWakeAction(phase: Phase, service: VirtualService): Action<readonly ConnectionState[]> {
  const precedesFault = !phase.heals && phase.active.length < phase.step.faults.length;
  const run = async (testbed: Testbed) => {
    const { connections, timeoutMs } = getConnections(testbed, service);
    const startUs = await testbed.sync();
    const states = await locateConnections(testbed, service, await connections.wake(timeoutMs), startUs);
    if (!precedesFault) await connections.close();
    return states;
  };
  return { name: `wake the idle connections to ${service.name} (${phase.key})`, run };
}

/** How well a director was prepared for the connections of the others, just before a change. */
export interface PeerState extends TakeoverSettings {
  readonly director: string;
  /** The open connections that its table lacked. Absent if no director runs a sync daemon. */
  readonly missingCount?: number;
}

const SYNC_POLL_MS = 1000;

/** Asks the directors of routed services for their sync daemons, whatever has started them, and waits for the sync. */
export function createPeerSyncAction(
  { key }: Phase,
  services: readonly VirtualService[] = [],
): Action<readonly PeerState[]> {
  const run = async (testbed: Testbed) => {
    const { lab, recording } = testbed;
    const down = listUnresponsiveNodes(recording.faultsAt());
    const members = services.flatMap(({ name }) => findRoutingDomain(lab, name)?.members ?? []);
    const directors = [...new Set(members)].filter((name) => !down.includes(name));
    let peers: readonly PeerState[] = await Promise.all(
      directors.map(async (director) => ({ director, ...(await testbed.getAdmin(director).readTakeoverSettings()) })),
    );
    if (peers.every(({ syncDaemons }) => syncDaemons.length === 0)) return peers;
    const ports = services.flatMap((service) => listOpenPorts(testbed, service));
    const countMissing = async (peer: PeerState) => {
      const entries = await testbed.getAdmin(peer.director).listConnections();
      // A query of the hash table leaves entries of loopback clients.
      const known = new Set(entries.flatMap(({ client, clientPort }) => (client.startsWith('127.') ? [] : clientPort)));
      return { ...peer, missingCount: ports.filter((port) => !known.has(port)).length };
    };
    const isSynced = async () => {
      peers = await Promise.all(peers.map(countMissing));
      return peers.every(({ missingCount }) => missingCount === 0);
    };
    await testbed.poll(isSynced, SYNC_TIMEOUT_MS + SYNC_POLL_MS, SYNC_POLL_MS);
    return peers;
  };
  return { name: `wait for the sync daemons (${key})`, run };
}

/** Lists the client ports of the idle connections, and of the connections and flows that the probes hold. */
function listOpenPorts(testbed: Testbed, service: VirtualService): readonly number[] {
  const { recording } = testbed;
  const held = recording
    .samples(recording.stageStartUs)
    .filter((entry) => entry.service === service.name && entry.sample.kind !== 'new')
    .map(({ sample }) => sample);
  const samples = [...held, ...getConnections(testbed, service).connections.listOpen()];
  return [...new Set(samples.flatMap(({ ok, port }) => (ok && port ? port : [])))];
}
