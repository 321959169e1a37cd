import { setTimeout as delay } from 'node:timers/promises';
import type { EventSink } from '../../core/events.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findRoutingDomain,
  findVrrpInstanceByAddress,
  getPreferredMasters,
  getPrimaryClient,
  requireDefined,
} from '../../core/model/lookup.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { listAddressServices } from '../../core/model/step.ts';
import { JITTER_MS, masterDownIntervalMs } from '../../core/model/vrrp-timers.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { formatMs } from '../../core/net/duration.ts';
import { pollUntil } from '../../core/util/poll.ts';
import { scriptCommand, shellCommand } from '../../core/util/shell.ts';
import type { RunningLab } from '../../deploy/lab-state.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { findStartupEndIndex } from '../../nodes/keepalived/log.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { readContainerLog } from '../../runtime/engine/streams.ts';
import { getAdjacencyBudget, maxElectionMs, SCHEDULING_MARGIN_MS } from '../prediction/budget.ts';
import { KEEPALIVED_START_TIMEOUT_MS } from './readiness.ts';
import { buildRequestCommand } from './requests.ts';

/**
 * With more services than this, wait for one service first. Hundreds of polling loops would slow down the VRRP
 * election.
 */
const MAX_CONCURRENT_BEFORE_ELECTION = 8;

/** Time allowed for a service to respond once a director has its VIP. */
const RESPONSE_TIMEOUT_MS = 2000;

/**
 * Waits for every service of a newly started lab to respond, and reports each response. A VIP is only up after its
 * directors have started and elected a master. A timeout is reported rather than thrown, so the lab stays up for
 * debugging.
 * @param hasElection Whether the directors have just started.
 */
export async function waitForFirstResponses(
  engine: Engine,
  running: RunningLab,
  emit: EventSink,
  signal: AbortSignal,
  hasElection = true,
): Promise<void> {
  const { lab } = running;
  const services = [...lab.services, ...listAddressServices(lab.scenario)].filter((s) => !getServiceApp(s).oneWay);
  if (services.length === 0) return;
  const startMs = performance.now();
  const members = hasElection ? lab.vrrp.flatMap((vrrp) => vrrp.members.map((m) => m.node)) : [];
  for (const { id } of [...new Set(members)].flatMap((name) => running.nodes.get(name) ?? [])) {
    const findStartupEnd = async () =>
      findStartupEndIndex((await readContainerLog(engine, id, { timestamps: false })).split(/\r?\n/));
    await pollUntil(findStartupEnd, { timeoutMs: KEEPALIVED_START_TIMEOUT_MS, intervalMs: 100, signal });
  }
  const electedMs = performance.now() + (hasElection ? maxStartupPreemptionMs(lab) : 0);
  const report = (service: VirtualService, code: number, output: string) => {
    const successText = `responded at ${formatEndpoint(service.vip, service.port)} after ${formatMs(performance.now() - startMs)}: ${output.trim().replaceAll('\r', ' / ')}`;
    const timeoutText = `did not respond at ${formatEndpoint(service.vip, service.port)} within ${startupTimeoutSeconds(lab, service)} s; run \`lab inspect ${lab.name}\` or \`lab logs ${lab.name}\` for details`;
    emit({ type: 'note', text: `${service.name} ${code === 0 ? successText : timeoutText}` });
  };
  const pollFromClient = async (client: string, targets: readonly VirtualService[]) => {
    const polls = targets.map((service) => buildPollCommand(lab, service).join('\n'));
    const pending = new Set(targets);
    const onLine = (line: string) => {
      const [, number, code, output = ''] = /^(\d+) (\d+) (.*)$/s.exec(line) ?? [];
      const service = targets[Number(number)];
      if (service && pending.delete(service)) report(service, Number(code), output);
    };
    const command = ['nodectl', 'exec', '--tether', '--', ...scriptCommand('run-parallel', ...polls)];
    await engine.exec(requireDefined(running.nodes.get(client), client).id, command, { signal, onLine });
    for (const service of pending) report(service, 1, ''); // the client exited
  };
  const pollServices = async (targets: readonly VirtualService[]) => {
    for (const service of targets)
      emit({
        type: 'wait',
        lab: lab.name,
        text: `service ${service.name} to respond at ${formatEndpoint(service.vip, service.port)}`,
      });
    const clients = new Set(targets.map((service) => getPrimaryClient(lab, service).name));
    const getClientServices = (client: string) =>
      targets.filter((service) => getPrimaryClient(lab, service).name === client);
    await Promise.all([...clients].map((client) => pollFromClient(client, getClientServices(client))));
  };
  const firstBatchSize = services.length > MAX_CONCURRENT_BEFORE_ELECTION ? 1 : 0;
  await pollServices(services.slice(0, firstBatchSize));
  await pollServices(services.slice(firstBatchSize));
  await delay(Math.max(0, electedMs - performance.now()), undefined, { signal });
}

/**
 * Returns how long after its startup a director can still take a VIP from a backup that booted first, which breaks the
 * connections of that moment. A configured preempt_delay is not awaited.
 */
function maxStartupPreemptionMs({ vrrp: instances }: Lab): number {
  const contested = instances.filter((vrrp) => vrrp.preempt && vrrp.members.length > 1);
  const timersMs = contested.flatMap((vrrp) =>
    getPreferredMasters(vrrp).map((m) => masterDownIntervalMs(vrrp, m.priority)),
  );
  return Math.max(0, ...timersMs.map((ms) => ms + JITTER_MS));
}

/** Returns how long a service may take to respond after its directors have started. */
function startupTimeoutSeconds(lab: Lab, service: VirtualService): number {
  const vrrp = findVrrpInstanceByAddress(lab, service.vip);
  const electionMs = vrrp ? maxElectionMs(vrrp) : SCHEDULING_MARGIN_MS;
  const domain = findRoutingDomain(lab, service.name);
  const announcementMs = domain ? getAdjacencyBudget(domain).ms : 0;
  const responseMs = getServiceApp(service).startTimeoutMs ?? RESPONSE_TIMEOUT_MS;
  return Math.ceil((electionMs + announcementMs + responseMs) / 1000);
}

/** Builds a command that polls a service until it responds. `timeout` stops it even if this process exits. */
function buildPollCommand(lab: Lab, service: VirtualService): readonly string[] {
  const loop =
    getServiceApp(service).buildDemoCommand?.(service) ??
    shellCommand(
      `until "$@" | grep '"status":[1-9]'; do sleep 0.05; done`,
      ...buildRequestCommand(service, { count: 1, timeoutMs: 1000 }),
    );
  return ['timeout', String(startupTimeoutSeconds(lab, service)), ...loop];
}
