import { setTimeout as delay } from 'node:timers/promises';
import type { Lab } from '../../core/model/lab.ts';
import { getServiceClients } from '../../core/model/lookup.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { runsCustomCommand, type Step } from '../../core/model/step.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { maxConnectionLingerMs } from '../../nodes/drivers/timeouts.ts';
import type { VrrpFailover } from '../../nodes/faults/failovers.ts';
import type { Action } from '../actions/action.ts';
import { createBondWaitAction, findLacpBonds } from '../actions/bonds.ts';
import { waitForHealthResults } from '../actions/health-checkers.ts';
import { getRequiredMaster } from '../actions/prepare-fault.ts';
import { canProbe, startProbe, stopProbes } from '../actions/probe.ts';
import {
  createConvergenceAction,
  createServerWaitAction,
  waitForConvergence,
  waitForServersListening,
  waitForServiceResponse,
  waitForSoleMaster,
} from '../actions/readiness.ts';
import { defineProbeCheck } from '../checks/availability/outage.ts';
import { planRequestsCheck } from '../checks/availability/reachability.ts';
import { buildAvailabilityCheck, type WatchedService } from '../checks/availability.ts';
import { passIf, type Stage, withPrerequisites } from '../checks/check.ts';
import { createFaultCase } from '../checks/fault-case.ts';
import { maxHealOutageMs } from '../checks/fault-outage.ts';
import { planFailoverTransferCheck } from '../checks/forwarding/large-transfer.ts';
import { getHealthPrerequisites, planHealthResults } from '../checks/health/health-results.ts';
import {
  getFaultProbe,
  getProbeSubject,
  hasRecovered,
  OVERTIME_MS,
  type Probe,
  readProbe,
} from '../checks/recovery.ts';
import { MAX_HELD_CONNECTIONS } from '../checks/scheduling/scheduler-test.ts';
import { maxFailureDetectionMs } from '../prediction/budget.ts';
import { maxHealthSettleMs } from '../prediction/health-budget.ts';
import { PROBE_INTERVAL_MS } from '../recording/probe-sample.ts';
import type { Recording } from '../recording/recording.ts';

const BACKGROUND_PROBE = 'probe background';
/** The steps that replace it with probes of their own. */
const OWN_PROBE_KINDS: readonly Step['kind'][] = ['fault', 'cut', 'load'];
/** Time between background requests to a service. With many services it grows, so that the total rate stays low. */
const BACKGROUND_INTERVAL_MS = 100;
/** Time allowed for a custom container to start serving. */
const CUSTOM_STARTUP_MS = 25_000;
/** Time allowed for the bonds of a new lab to negotiate. */
const LACP_STARTUP_MS = 10_000;

/** A service, the clients that probe it during a fault, and the number of connections that each holds open. */
interface ProbeTarget {
  readonly service: VirtualService;
  readonly clients: readonly string[];
  readonly flows: number;
}

/** Returns whether a probe has tried each of its services, and has opened its held connections. */
function hasStarted(recording: Recording, probe: Probe, flows = 0): boolean {
  if (!recording.isCollecting(probe.name, probe.client)) return true; // its check reports this
  const { requests, samples } = readProbe(recording, probe);
  const held = new Set(samples.flatMap((s) => (s.kind === 'held' && s.ok ? s.n : [])));
  return requests.length >= probe.services.length && held.size >= flows;
}

/** Replaces the running probes with those of a fault's phase. Two probes of a service would skew its scheduler. */
export function createProbeAction(
  { service, clients, flows }: ProbeTarget,
  phase: 'fault' | 'heal',
  waitMs = 0,
): Action {
  const probes = clients.map((client) => getFaultProbe(service, client, phase));
  const heldCount = flows && getServiceApp(service).countPersistentFlows(flows);
  return {
    name: `start the probes (${phase})`,
    run: async (testbed) => {
      await Promise.all(probes.map((probe) => startProbe(testbed, probe, flows)));
      const haveStarted = (held: number) => probes.every((probe) => hasStarted(testbed.recording, probe, held));
      // The capture can fall behind while both sets of probes run, so wait for it only if their results come from it.
      if (getServiceApp(service).oneWay) await testbed.waitUntil(() => haveStarted(0), waitMs);
      else await testbed.waitForCollector(() => haveStarted(0), waitMs);
      await stopProbes(testbed, phase === 'fault' ? BACKGROUND_PROBE : 'probe fault ');
      await testbed.waitForCollector(() => haveStarted(heldCount), waitMs);
    },
  };
}

/** Starts the probes for a fault, and checks that the service works before it is injected. */
export function planProbeStart(target: ProbeTarget): Stage {
  const { service, clients, flows } = target;
  const start = createProbeAction(target, 'fault');
  const heldCount = flows && getServiceApp(service).countPersistentFlows(flows);
  const getWindow = (recording: Recording) => ({ startUs: recording.result(start).startUs, settledUs: 0 });
  const settleMs =
    (service.usesCustomContainers ? CUSTOM_STARTUP_MS : 0) + (service.health ? maxHealthSettleMs(service.health) : 0);
  const checks = clients.map((client) => {
    const subject = getProbeSubject(service, clients, client);
    const options = { id: 'service.responds', subject, service, client, getWindow, settleMs };
    return defineProbeCheck(
      options,
      `${client} gets responses before the fault`,
      (recording, { requests }, isOverdue) => {
        const isUp = hasRecovered(recording, service, requests, 0);
        const isHolding = hasStarted(recording, getFaultProbe(service, client), heldCount);
        const value = `${requests.filter((s) => s.ok).length} of ${requests.length} requests succeeded`;
        const actual = isUp && !isHolding ? `${value}, but held connections got no response` : value;
        return {
          verdict: passIf(isUp && isHolding),
          actual,
          value,
          final: isOverdue && (isUp || requests.some((s) => !s.ok)),
        };
      },
    );
  });
  return { requires: [{ id: 'service.responds', subject: service.name }], actions: [start], checks };
}

/** Returns whether a probe alone could fill half of a connection limit: closed connections count until they expire. */
function hasLowLimit(lab: Lab, service: VirtualService): boolean {
  const lingering = maxConnectionLingerMs(lab, service) / BACKGROUND_INTERVAL_MS;
  return service.realServers.some(({ limit }) => limit && limit.upper <= Math.max(2 * lingering, MAX_HELD_CONNECTIONS));
}

/** Returns one probe per client. */
function listBackgroundProbes(lab: Lab): readonly Probe[] {
  const services = lab.services.filter((s) => canProbe(s) && !hasLowLimit(lab, s));
  const clients = services.map((service) => getServiceClients(lab, service)[0]?.name);
  return [...new Set(clients)].flatMap((client) => {
    const [first, ...others] = services.filter((_, i) => clients[i] === client);
    const intervalMs = Math.max(PROBE_INTERVAL_MS, Math.ceil(BACKGROUND_INTERVAL_MS / (others.length + 1)));
    return client && first ? { name: BACKGROUND_PROBE, client, services: [first, ...others], intervalMs } : [];
  });
}

/** Returns whether `probe: false` applies to a step. On a `run` step, it extends to the checks that await its effect. */
function optsOut(lab: Lab, step: Step): boolean {
  if (step.pausesProbe) return true;
  const previous = step.kind === 'check' && step.expect.kind !== 'run' && lab.scenario[lab.scenario.indexOf(step) - 1];
  return previous ? previous.kind === 'check' && optsOut(lab, previous) : false;
}

/** Returns whether a step judges packets, counters or templates that other requests would change, or opts out. */
function pausesProbe(lab: Lab, step: Step): boolean {
  if (optsOut(lab, step)) return true;
  return step.kind === 'check' ? step.expect.kind === 'output' : ![...OWN_PROBE_KINDS, 'health'].includes(step.kind);
}

/** Returns whether a step expects a service, or one of its real servers, to be down. */
function expectsDown(step: Step | undefined, service: VirtualService): boolean {
  const expectation = step?.kind === 'check' ? step.expect : undefined;
  if (expectation?.kind === 'unreachable') return expectation.service === service.name;
  if (expectation?.kind !== 'weight' || (expectation.weight !== 'none' && expectation.weight !== 0)) return false;
  return service.realServers.some((r) => [r.node, r.name].includes(expectation.node));
}

function requiresResponse(step: Step, { name }: VirtualService): boolean {
  if (step.kind === 'check') return step.expect.kind === 'responds' && step.expect.service === name;
  return ['contract', ...OWN_PROBE_KINDS].includes(step.kind) && 'service' in step && step.service === name;
}

/** Returns what a step expects of a service, unless it leads up to a check that expects the service to be down. */
function watchService(lab: Lab, step: Step, service: VirtualService, probe: Probe): WatchedService[] {
  const index = Math.max(0, lab.scenario.indexOf(step));
  const ahead = [step, ...lab.scenario.slice(index + 1)];
  const next = ahead.find((s) => s.kind !== 'check' || expectsDown(s, service) || requiresResponse(s, service));
  if (expectsDown(next, service)) return [];
  const sinceStep = lab.scenario.slice(0, index).findLastIndex((s) => optsOut(lab, s) || expectsDown(s, service)) + 1;
  const isEstablished = lab.scenario.slice(sinceStep, index).some((s) => requiresResponse(s, service));
  // A service that comes back from an intended outage may do so one real server at a time.
  if (sinceStep > 0 && !isEstablished && next?.kind === 'check') return [];
  if (step.kind === 'check' || requiresResponse(step, service))
    return [{ service, probe, sinceStep, isEstablished, recoveryMs: undefined }];
  const healthMs = service.health ? maxHealthSettleMs(service.health) : 0;
  const healMs = step.kind === 'fault' ? maxHealOutageMs({ ...createFaultCase(lab, step), service }) : healthMs;
  return [{ service, probe, sinceStep, isEstablished, recoveryMs: healMs + OVERTIME_MS }];
}

/**
 * Sends requests to every real server of those `services` that should be up during a step. A probe cannot show that: it
 * has one address, and cannot tell a dead service from one that is still starting.
 */
export function planSurvey(
  lab: Lab,
  step: Step,
  services: readonly VirtualService[],
  id: string,
  failovers: readonly VrrpFailover[] = [],
): readonly Stage[] {
  if (step.pausesProbe) return [];
  const index = lab.scenario.indexOf(step);
  // lvslab starts every service itself, except on nodes that bring their own configuration.
  const later = lab.scenario.slice(index + 1);
  const mayBeSetUpLater = lab.nodes.some((node) => (node.manual || node.keepalived) && runsCustomCommand(node, later));
  return listBackgroundProbes(lab)
    .flatMap((probe) => probe.services.flatMap((s) => (services.includes(s) ? watchService(lab, step, s, probe) : [])))
    .filter((w) => w.isEstablished || (w.sinceStep === 0 && !mayBeSetUpLater))
    .flatMap(({ service }) => {
      const hadContract = lab.scenario.slice(0, index).some((s) => s.kind === 'contract' && s.service === service.name);
      const settle: Action = {
        name: `wait for ${service.name}`,
        run: async (testbed) => {
          await waitForServersListening(testbed, service);
          if (step.kind !== 'fault') await waitForConvergence(testbed, service);
          await waitForHealthResults(testbed, service);
          await waitForServiceResponse(testbed, service);
        },
      };
      // A command may have changed the scheduler.
      const stages = [
        { actions: hadContract && !service.suspends ? [] : [settle] },
        planRequestsCheck(lab, service, id, false),
        ...planFailoverTransferCheck(lab, service, failovers),
      ];
      return withPrerequisites<Stage>([{ id: 'service.responds', subject: service.name }], stages);
    });
}

/**
 * Checks the health of a service's real servers before its first fault, which proves nothing if they are out of service
 * already. Does not apply after a step that takes one out on purpose.
 */
export function withHealthBaseline(
  lab: Lab,
  step: Step,
  service: VirtualService,
  stages: readonly Stage[],
): readonly Stage[] {
  const isAccountedFor = (s: Step) =>
    ('service' in s && s.service === service.name) || optsOut(lab, s) || expectsDown(s, service);
  const baseline = planHealthResults(lab, service);
  if (baseline.length === 0 || lab.scenario.slice(0, lab.scenario.indexOf(step)).some(isAccountedFor)) return stages;
  return [
    { actions: [createServerWaitAction(service), createConvergenceAction(service)] },
    ...baseline,
    ...withPrerequisites(getHealthPrerequisites(lab, service), stages),
  ];
}

/**
 * Waits until the timers that react to a command have expired, if this is the last check between that command and a
 * contract or the end of the scenario. A fault is not delayed, because the command may have started traffic for it.
 */
function planCommandWait(lab: Lab, step: Step): readonly Stage[] {
  const index = lab.scenario.indexOf(step);
  const command = lab.scenario.findLastIndex((s, i) => i <= index && (s.kind !== 'check' || s.expect.kind === 'run'));
  const nextKind = lab.scenario[index + 1]?.kind ?? 'contract';
  if (lab.scenario[command]?.kind !== 'check' || nextKind !== 'contract') return [];
  const run: Action['run'] = async (testbed) => {
    const { recording } = testbed;
    const endUs = recording.entries('step').find((entry) => entry.step > command)?.timeUs ?? recording.nowUs;
    const remainingMs = maxFailureDetectionMs(lab) - (recording.nowUs - endUs) / 1000;
    await delay(Math.max(0, remainingMs), undefined, { signal: testbed.signal });
  };
  return [{ waitingFor: 'delayed effects of the command', actions: [{ name: 'wait for timers', run }] }];
}

function planProbeStop(...prefixes: readonly string[]): Stage {
  return { actions: [{ name: 'stop the probes', run: (testbed) => stopProbes(testbed, ...prefixes) }] };
}

/** A new lab can lose requests while members join its bonds, and when a backup that booted first is preempted. */
function planStartupWait(lab: Lab): Stage {
  const bonds = lab.nodes.flatMap((node) => {
    const segments = node.interfaces.map((i) => i.segment);
    return findLacpBonds(node, segments).length > 0 ? createBondWaitAction(node, segments, LACP_STARTUP_MS) : [];
  });
  const election: Action = {
    name: 'wait for the election',
    run: (testbed) => Promise.all(lab.vrrp.map((vrrp) => waitForSoleMaster(testbed, vrrp))),
  };
  return { actions: [...bonds, election] };
}

/** Keeps the background probes running through a step, and checks afterwards that they lost no requests. */
export function withAvailabilityStages(lab: Lab, step: Step, ownStages: readonly Stage[]): readonly Stage[] {
  const stages = [...ownStages, ...planCommandWait(lab, step)];
  const hasOwnProbes = OWN_PROBE_KINDS.includes(step.kind);
  const pause = planProbeStop(BACKGROUND_PROBE);
  const cleanup = hasOwnProbes ? [planProbeStop('probe fault ', 'probe heal ')] : [];
  const probes = pausesProbe(lab, step) ? [] : listBackgroundProbes(lab);
  const watched = probes.flatMap((probe) => probe.services.flatMap((s) => watchService(lab, step, s, probe)));
  const opens = step === lab.scenario[0] && (step.kind === 'check' || step.kind === 'health');
  const startup = opens ? [planStartupWait(lab)] : [];
  if (!watched[0]) return [...startup, pause, ...stages, ...cleanup];
  const start: Action = {
    name: 'start the background probes',
    run: async (testbed) => {
      if (step === lab.scenario[0]) for (const { service } of watched) await waitForServersListening(testbed, service);
      await Promise.all(probes.map((probe) => startProbe(testbed, probe)));
      await testbed.waitUntil((recording) => probes.every((probe) => hasStarted(recording, probe)), OVERTIME_MS);
    },
  };
  const next = lab.scenario[lab.scenario.indexOf(step) + 1];
  const subject = lab.services.length > 1 ? lab.name : watched[0].service.name;
  const checks = [buildAvailabilityCheck(subject, watched, !next || pausesProbe(lab, next))];
  const responds = watched.map(({ service }) => ({ id: 'service.responds', subject: service.name }));
  const unproven = lab.services.filter(
    (service) => !hasOwnProbes || !lab.scenario.some((s) => requiresResponse(s, service)),
  );
  const survey = next ? [] : withPrerequisites(checks, planSurvey(lab, step, unproven, 'service.responds'));
  if (!hasOwnProbes) return [...startup, { actions: [start] }, ...stages, { requires: responds, checks }, ...survey];
  // Preparing the fault may force a change of master, which loses requests.
  const mayHandOver = step.kind === 'fault' && lab.vrrp.some((vrrp) => getRequiredMaster(vrrp, step.fault));
  const requires = [...responds, ...stages.flatMap((stage) => stage.checks ?? [])];
  return [...(mayHandOver ? [pause] : []), ...stages, { requires, actions: [start], checks }, ...cleanup, ...survey];
}
