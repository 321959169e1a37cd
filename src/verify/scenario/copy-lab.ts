// A lab with blank nodes is tested as a copy in virtual time, where its nodes can lose their power without harm.

import { Failure } from '../../core/errors/failure.ts';
import { ObservationError } from '../../core/errors/observation-error.ts';
import { type EventSink, passOnlyNotes } from '../../core/events.ts';
import { LABEL } from '../../core/model/docker-labels.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getPrimaryClient, listServices } from '../../core/model/lookup.ts';
import { getRealServers, type Service } from '../../core/model/service.ts';
import { runsCustomCommand } from '../../core/model/step.ts';
import { formatList, pluralize } from '../../core/text/format.ts';
import { describeJournalEntry, readJournal } from '../../deploy/changes.ts';
import { getNodeImage } from '../../deploy/kernels/choose-kernels.ts';
import { requireKernelFeatures } from '../../deploy/kernels/missing-features.ts';
import { LabExecutor } from '../../deploy/lab-executor.ts';
import type { LeaseOptions } from '../../deploy/lab-lease.ts';
import { acquireTestLock } from '../../deploy/lab-lock.ts';
import { bringUp } from '../../deploy/lifecycle.ts';
import { completeCopies } from '../../deploy/machines/copy.ts';
import { createNoCopyFailure, type Snapshots, snapshotLab } from '../../deploy/machines/snapshot.ts';
import { requireRunningLab } from '../../deploy/observe.ts';
import { isStartFailure } from '../../deploy/start-failure.ts';
import { explainEngineLimit, explainRealTimeNeed, startLabGuest, withSharedKernel } from '../../deploy/virtual-lab.ts';
import { waitFor } from '../../deploy/wait.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { getImageTag } from '../../nodes/images/images.ts';
import { HOST_KERNEL } from '../../nodes/kernels/index.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { readContainerLog } from '../../runtime/engine/streams.ts';
import { discoverMachines } from '../actions/discover-machines.ts';
import { discoverServices } from '../actions/discover-services.ts';
import { buildRequestCommand } from '../actions/requests.ts';
import { getStartupTimes } from '../actions/startup-times.ts';
import { getRequestTimeoutMs, parseRequests } from '../analysis/requests.ts';
import { PROBE_TIMEOUT_MS } from '../recording/entries.ts';

/** What is known about the original of a lab. It can be sent to another thread. */
export interface LabCopy {
  /** The lab from which the nodes start. What was found on them is already in their files. */
  readonly declared: Lab;
  /** With the services and the scenario of what runs on the nodes. */
  readonly discovered: Lab;
  readonly snapshots: Snapshots;
  readonly responses: readonly ServiceResponses[];
}

interface ServiceResponses {
  readonly service: Service;
  /** The result of `describeResponses`. */
  readonly description: string;
}

interface CopyOptions extends LeaseOptions {
  readonly seed: number;
}

/** Returns a lab whose blank nodes are copies. */
export function toCopy(lab: Lab): Lab {
  return { ...lab, nodes: lab.nodes.map((node) => (node.isBlank ? { ...node, isCopy: true } : node)) };
}

/** Returns why a lab cannot be copied, as far as its file and the options show that. */
function explainUncopyable(lab: Lab, { alreadyRunning, keep }: CopyOptions): string | undefined {
  if (keep && !alreadyRunning) return '--keep would have nothing to keep';
  const onHost = lab.nodes.find(({ kernel }) => kernel === HOST_KERNEL);
  if (onHost) return `${onHost.name} has \`kernel: host\``;
  // They may install packages, and a guest has no way out.
  const commanded = lab.nodes.find((node) => node.isBlank && runsCustomCommand(node, lab.scenario));
  return commanded ? `its scenario runs commands on ${commanded.name}` : explainRealTimeNeed(lab);
}

/** Describes the statuses of some requests, and how many different pages they have got. Which server comes first is chance. */
async function describeResponses(executor: LabExecutor, service: Service): Promise<string> {
  const servers = Math.max(getRealServers(service).length, executor.lab.nodes.length);
  const options = { count: 2 * servers, timeoutMs: getRequestTimeoutMs(service, PROBE_TIMEOUT_MS) };
  const client = getPrimaryClient(executor.lab, service).name;
  const requests = parseRequests(await executor.run(client, buildRequestCommand(service, options)), service);
  const outcomes = new Set(requests.map(({ status }) => (status > 0 ? `status ${status}` : 'no response')));
  const pages = new Set(requests.flatMap(({ status, server, digest }) => (status > 0 ? server || String(digest) : [])));
  // A page that shows the time or the client's port says nothing about the servers.
  const isCounted = pages.size > 0 && pages.size <= servers;
  return `${formatList([...outcomes].sort())}${isCounted ? ` from ${pluralize(pages.size, 'server')}` : ''}`;
}

async function readOriginal(executor: LabExecutor, declared: Lab, emit: EventSink): Promise<LabCopy> {
  const discovered = await discoverMachines(executor, declared, true, (text) => emit({ type: 'note', text }));
  const services = listServices(await discoverServices(executor, discovered));
  const responses: ServiceResponses[] = [];
  for (const service of services.filter((one) => !getServiceApp(one).oneWay))
    responses.push({ service, description: await describeResponses(executor, service) });
  return { declared, discovered, responses, snapshots: await snapshotLab(executor) };
}

/** @throws GuestFailure if something outside the files and the state of the nodes would be missing from a copy. */
async function requireUndisturbed(executor: LabExecutor, declared: Lab): Promise<void> {
  const changes = (await readJournal(executor)).map(describeJournalEntry);
  if (changes.length > 0) throw createNoCopyFailure(`it has active faults (${changes.join(', ')})`);
  for (const node of declared.nodes.filter(({ isBlank }) => isBlank)) {
    const image = executor.running.nodes.get(node.name)?.labels[LABEL.image];
    if (image !== getImageTag(getNodeImage(declared, node, HOST_KERNEL)))
      throw createNoCopyFailure(`${node.name} was started from another image`);
    const log = await readContainerLog(executor.engine, executor.getContainerId(node.name));
    requireKernelFeatures(declared, node, log.split('\n'));
  }
}

async function readRunningLab(host: Engine, declared: Lab, { emit, signal }: CopyOptions): Promise<LabCopy> {
  const running = await requireRunningLab(host, declared.name);
  const releaseLock = await acquireTestLock(host, running, emit, signal);
  try {
    const executor = new LabExecutor(host, running, signal);
    await requireUndisturbed(executor, declared);
    return await readOriginal(executor, declared, emit);
  } finally {
    releaseLock?.();
  }
}

/** Starts a saved lab in a guest, where it is its own original. */
async function readSavedLab(host: Engine, declared: Lab, options: CopyOptions): Promise<LabCopy> {
  const { seed, bootTimeoutMs, signal } = options;
  const emit = passOnlyNotes(options.emit);
  const engine = await startLabGuest(host, declared, emit, { seed, timeoutMs: bootTimeoutMs, signal });
  try {
    const upOptions = { emit, signal, bootTimeoutMs, recreate: false };
    const { running } = await bringUp(engine, withSharedKernel(declared), upOptions);
    const executor = new LabExecutor(engine, running, signal);
    const { totalMs } = getStartupTimes(await discoverMachines(executor, declared, true));
    await engine.clock.sleep(totalMs, signal);
    return await readOriginal(executor, declared, emit);
  } catch (error) {
    // Once the guest has ended, every other error is only a consequence.
    engine.guest.ended.throwIfAborted();
    throw error;
  } finally {
    await engine.shutDown();
  }
}

/**
 * Reads a lab with blank nodes, without changing it.
 * @throws GuestFailure if no faithful copy can be made of it.
 */
export async function copyLab(host: Engine, lab: Lab, options: CopyOptions): Promise<LabCopy> {
  const declared = toCopy(lab);
  const reason = explainUncopyable(declared, options) ?? (await explainEngineLimit(host));
  if (reason) throw createNoCopyFailure(reason);
  options.emit({ type: 'wait', lab: lab.name, text: 'a copy of the nodes' });
  const read = options.alreadyRunning ? readRunningLab : readSavedLab;
  return read(host, declared, options).catch(blameCopy);
}

/** Throws an error again, as a reason to test the lab itself if only that can show whether the lab has caused it. */
function blameCopy(error: unknown): never {
  const lacksFeature = error instanceof Failure && error.reason === 'kernel-feature-missing';
  const isUnreadable = error instanceof ObservationError || isStartFailure(error) || lacksFeature;
  throw isUnreadable && error instanceof Error ? createNoCopyFailure(error.message) : error;
}

/**
 * Takes the nodes that have booted from a copy's files to the state of the original, and shows that they have it.
 * @throws GuestFailure if they do not.
 */
export async function completeCopy(executor: LabExecutor, { discovered, snapshots, responses }: LabCopy) {
  const times = getStartupTimes(discovered);
  // In the user's own scenario, a power-off loses what it would lose in real time.
  await completeCopies(executor, snapshots, times, discovered.hasDerivedScenario === true).catch(blameCopy);
  for (const { service, description } of responses) {
    let actual = '';
    const isSame = async () => {
      actual = await describeResponses(executor, service);
      return actual === description;
    };
    if (!(await waitFor(executor, isSame, { timeoutMs: times.totalMs, intervalMs: 1000 })))
      throw createNoCopyFailure(`${service.name} gets ${description}, but its copy gets ${actual}`);
  }
}
