import type { EventSink } from '../../core/events.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  getPreferredMasters,
  getPrimaryClient,
  getVrrpMemberNames,
  listServices,
  requireDefined,
} from '../../core/model/lookup.ts';
import type { Service } from '../../core/model/service.ts';
import { KEEPALIVED } from '../../core/model/step.ts';
import { JITTER_MS, masterDownIntervalMs } from '../../core/model/vrrp.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { formatMs } from '../../core/net/duration.ts';
import { groupBy } from '../../core/util/lists.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import { LabExecutor } from '../../deploy/lab-executor.ts';
import type { RunningLab } from '../../deploy/lab-state.ts';
import { getServiceApp, speaksHttp } from '../../nodes/apps/index.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { readContainerLog } from '../../runtime/engine/streams.ts';
import { findStartupEndIndex } from '../analysis/logs.ts';
import { getExpectedStatus, getRequestTimeoutMs, parseRequests, REQUEST_SCHEMA } from '../analysis/requests.ts';
import { formatStatus } from '../analysis/responses.ts';
import { maxStartupMs } from '../prediction/budget.ts';
import { discoverServices } from './discover-services.ts';
import { KEEPALIVED_START_TIMEOUT_MS } from './readiness.ts';
import { buildRequestCommand } from './requests.ts';

/**
 * With more services than this, wait for one service first. Hundreds of polling loops would slow down the VRRP
 * election.
 */
const MAX_CONCURRENT_BEFORE_ELECTION = 8;

/**
 * Waits for every service of a newly started lab to respond, and reports each response. A VIP is only up after its
 * directors have started and elected a master. Returns the names of those that did not respond as expected; the lab
 * stays up for debugging.
 * @param hasElection Whether the directors have just started.
 */
export async function waitForFirstResponses(
  engine: Engine,
  running: RunningLab,
  emit: EventSink,
  signal: AbortSignal,
  hasElection = true,
): Promise<readonly string[]> {
  const startMs = engine.clock.nowMs();
  const executor = new LabExecutor(engine, running, signal);
  if (running.lab.startsUnconfigured) return [];
  const lab = await discoverServices(executor);
  const failed: string[] = [];
  const services = listServices(lab).filter((s) => !getServiceApp(s).oneWay);
  if (services.length === 0) return [];
  const members = lab.vrrp.flatMap(getVrrpMemberNames);
  const starting = hasElection
    ? lab.nodes.filter(({ kind, name }) => kind === 'director' || members.includes(name))
    : [];
  for (const { name } of starting) {
    const container = running.nodes.get(name);
    if (!container) continue;
    const findStartupEnd = async () => {
      const log = await readContainerLog(engine, container.id, { timestamps: false });
      return findStartupEndIndex(KEEPALIVED, log.split(/\r?\n/), members.includes(name));
    };
    await engine.clock.pollUntil(findStartupEnd, { timeoutMs: KEEPALIVED_START_TIMEOUT_MS, intervalMs: 100, signal });
  }
  const electedMs = engine.clock.nowMs() + (hasElection ? maxStartupPreemptionMs(lab) : 0);
  const report = (service: Service, code: number, output: string) => {
    const endpoint = formatEndpoint(service.vip, service.port);
    const at = service.name.startsWith(endpoint) ? '' : ` at ${endpoint}`;
    const [response] = parseRequests(output, service);
    const content =
      response && (speaksHttp(service) || service.app === 'dns')
        ? `${formatStatus(service, response.status)}${response.server && ` from ${response.server}`}`
        : (parseJsonWithSchema(REQUEST_SCHEMA, output)?.answer ?? output).trim().replaceAll(/[\r\n]+/g, ' / ');
    const problem = response?.status
      ? `responded${at} with ${content}`
      : `did not respond${at} within ${formatMs(maxStartupMs(lab, service))}`;
    // A working server of an unknown protocol may ignore the request. `lab test` looks at the packets.
    if (code !== 0 && !('needsDetection' in service && service.app === 'raw')) failed.push(service.name);
    const text =
      code === 0
        ? `responded${at} after ${formatMs(engine.clock.nowMs() - startMs)}: ${content}`
        : `${problem}; run \`lab inspect ${lab.name}\` or \`lab logs ${lab.name}\` for details`;
    emit({ type: 'note', text: `${service.name} ${text}` });
  };
  const pollFromClient = async (client: string, targets: readonly Service[]) => {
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
  const pollServices = async (targets: readonly Service[]) => {
    for (const { name, vip, port } of targets)
      emit({ type: 'wait', lab: lab.name, text: `service ${name} to respond at ${formatEndpoint(vip, port)}` });
    const groups = groupBy(targets, (service) => getPrimaryClient(lab, service).name);
    await Promise.all([...groups].map(([client, own]) => pollFromClient(client, own)));
  };
  const firstBatchSize = services.length > MAX_CONCURRENT_BEFORE_ELECTION ? 1 : 0;
  await pollServices(services.slice(0, firstBatchSize));
  await pollServices(services.slice(firstBatchSize));
  await engine.clock.sleep(Math.max(0, electedMs - engine.clock.nowMs()), signal);
  return failed;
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

/** Builds a command that polls a service until it responds as expected, and prints the last response. */
function buildPollCommand(lab: Lab, service: Service): readonly string[] {
  const seconds = String(Math.ceil(maxStartupMs(lab, service) / 1000));
  const demo = getServiceApp(service).buildDemoCommand?.(service);
  // `timeout` stops it even if this process exits.
  if (demo) return ['timeout', seconds, ...demo];
  const pattern = `"status":${getExpectedStatus(service) ?? '[1-4]..'},${service.response?.contains ? '.*"hasText":true' : ''}`;
  const request = buildRequestCommand(service, { count: 1, timeoutMs: Math.ceil(getRequestTimeoutMs(service, 1000)) });
  return scriptCommand('poll-service', seconds, pattern, ...request.map(encodeArgument));
}

/** run-parallel.sh separates arguments by line breaks. */
function encodeArgument(text: string): string {
  return text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n');
}
