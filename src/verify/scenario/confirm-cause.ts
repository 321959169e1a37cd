// Confirms the cause of a failure by experiment: correct a setting, repeat the failed request, and undo the correction.

import { faultDefinitions } from '../../cluster/faults/definitions.ts';
import { ObservationError } from '../../core/errors/observation-error.ts';
import { listExpectedClients } from '../../core/model/client-addresses.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  describeMacOwner,
  findSubnetLink,
  getAddressFamily,
  getDirectors,
  getNode,
  getNodeAddresses,
  listServices,
} from '../../core/model/lookup.ts';
import { getRealServers, isVirtualService, type Service } from '../../core/model/service.ts';
import type { Fault } from '../../core/model/step.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { formatList } from '../../core/text/format.ts';
import { groupBy } from '../../core/util/lists.ts';
import { shellCommand } from '../../core/util/shell.ts';
import { createCommandChange } from '../../deploy/changes.ts';
import { injectFault } from '../../deploy/faults/active.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import type { Action } from '../actions/action.ts';
import { getLargeRequestBytes, getPaddingOptions } from '../actions/large-transfer.ts';
import { createCacheFlushAction } from '../actions/neighbours.ts';
import { sendBatch } from '../actions/requests.ts';
import { findAddressClaims } from '../analysis/directors.ts';
import { limitRequestCount, type RequestOptions } from '../analysis/requests.ts';
import type { Testbed } from '../collect/testbed.ts';
import type { ConfirmedCause, Suspect } from '../diagnosis/causes.ts';
import { listSymptoms } from '../diagnosis/diagnose-run.ts';
import { CONFIRM_ACTION_NAME, type Incident } from '../diagnosis/incident.ts';
import { CORRECTION_PROTOCOL, formatAddRoute, listNodeSuspects } from '../diagnosis/node-settings.ts';
import { getOutageBudget } from '../prediction/damage.ts';
import { listFaultNodes, listPhases } from '../prediction/phases.ts';
import { snapshotNode, snapshotNodesAction } from './snapshot-nodes.ts';

const MAX_DURATION_MS = 10_000;
/** No trial starts unless this much time is left, which covers one that fails and one that succeeds. */
const MAX_TRIAL_MS = 1500;
const REQUEST_TIMEOUT_MS = 200;
const REQUEST_COUNT = 20;
/** If fewer of these requests fail, all can succeed by chance. */
const MIN_FAILURES = 3;
const MAX_EXPERIMENTS = 3;

/** A failure to reproduce, and the corrections to try. */
export interface Experiment {
  readonly step: number;
  /** The ways in which the failed checks can be repeated. */
  readonly trials: Set<TrialKind>;
  readonly service: Service;
  /** The faults that were active, and how long the cluster may take to react to them. */
  readonly faults: readonly Fault[];
  readonly reactionMs: number;
  /** The nodes on which the scenario has broken something on purpose. */
  readonly faultyNodes: readonly string[];
  /** Differences from what would work, most likely first. */
  readonly differences: readonly Suspect[];
  /** Other gateways for a route that the trace blames. They could also bypass the cause, so they are tried last. */
  readonly alternatives: readonly Suspect[];
}

/** What is repeated for which checks, the most direct first. Other checks get no experiment. */
const TRIAL_CHECKS = {
  healthChecks: /^health\.result|^table\.(servers|weight)|^service\.(responds|servers)/,
  requests: /^service\.(responds|clients|servers|available)|\.(outage|return|reply)$|^expect\.responds/,
  vipOwner: /^vip\.arp|^(dr|tun)\.source/,
  largeRequests: /\.(mtu|integrity)$/,
} as const;
type TrialKind = keyof typeof TRIAL_CHECKS;
const TRIAL_KINDS = Object.keys(TRIAL_CHECKS) as readonly TrialKind[];

/** Repeats what failed. Returns what succeeds now, such as "20 of 20 requests succeed", or undefined if it fails. */
type Trial = () => Promise<string | undefined>;

/** Plans an experiment for a check that has just failed, unless an earlier one covers it. */
export function addExperiment(experiments: Experiment[], incident: Incident): void {
  const { lab, recording, failure, step } = incident;
  const snapshots = recording.results(snapshotNodesAction).at(-1)?.value;
  const trials = TRIAL_KINDS.filter((kind) => TRIAL_CHECKS[kind].test(failure.id));
  const faults = recording.faultsAt();
  // With random loss, any correction could seem to help.
  if (!step || !snapshots || !trials[0] || faults.some(({ kind }) => faultDefinitions[kind].isErratic)) return;
  const service =
    incident.target ??
    listServices(lab).find(({ vip }) => incident.instances.some((v) => v.addresses.some((a) => a.address === vip)));
  const earlier = experiments.find((e) => e.service.name === service?.name && e.faults.at(-1) === faults.at(-1));
  for (const kind of trials) earlier?.trials.add(kind);
  if (!service || getServiceApp(service).oneWay || earlier || experiments.length >= MAX_EXPERIMENTS) return;
  const symptoms = listSymptoms(incident);
  const traced = symptoms.flatMap(({ suspects }) => suspects);
  const nodes = symptoms.flatMap((symptom) => symptom.nodes);
  const rank = (suspect: Suspect) => (traced.includes(suspect) ? 0 : 2) + (nodes.includes(suspect.node) ? 0 : 1);
  const phases = step.kind === 'fault' ? listPhases(lab, step).filter((p) => !p.heals && faults.includes(p.fault)) : [];
  experiments.push({
    step: lab.scenario.indexOf(step),
    trials: new Set(trials),
    service,
    faults,
    reactionMs: Math.max(0, ...phases.map((phase) => getOutageBudget(phase, service)?.ms ?? 0)),
    faultyNodes: lab.nodes.flatMap(({ name }) => (incident.isFaulty(name) ? name : [])),
    // What a fault has changed on its node would look like a mistake.
    differences: incident.suspects
      .filter(({ node, correction }) => correction && !faults.flatMap(listFaultNodes).includes(node))
      .sort((a, b) => rank(a) - rank(b)),
    alternatives: traced.flatMap((suspect) => (traced[0]?.destination ? listAlternativeRoutes(lab, suspect) : [])),
  });
}

/** Returns a correction for each router that a node could use for the destination of a suspected route. */
function listAlternativeRoutes(lab: Lab, suspect: Suspect): readonly Suspect[] {
  const { node, destination } = suspect;
  // Another route on a router could lead around the mistake.
  if (!destination || getNode(lab, node).kind === 'switch') return [];
  const routers = lab.nodes.filter(({ name, kind }) => name !== node && (kind === 'director' || kind === 'switch'));
  const vrrpAddresses = lab.vrrp.flatMap((v) => v.addresses.map((a) => a.address));
  return [...vrrpAddresses, ...routers.flatMap(getNodeAddresses)]
    .filter((via) => getAddressFamily(via) === getAddressFamily(destination) && findSubnetLink(getNode(lab, node), via))
    .filter((via) => !listServices(lab).some(({ vip }) => vip === via))
    .map((via) => {
      const route = `${destination} via ${via}`;
      return { ...suspect, correction: { description: `a route to ${route}`, apply: formatAddRoute(route), undo: '' } };
    });
}

/**
 * Runs experiments until one confirms a cause, for at most 10 s. It must follow the last verdict of the run.
 * @param keepsRunning Whether the lab stays up. A fault or a started program could then leave it with another master.
 */
export function createConfirmAction(
  planned: readonly Experiment[],
  keepsRunning: boolean,
): Action<ConfirmedCause | undefined> {
  const experiments = keepsRunning
    ? planned
        .filter(({ faults }) => faults.length === 0)
        .map((e) => ({ ...e, differences: e.differences.filter(({ cause }) => cause !== 'program') }))
    : planned;
  const run = async (testbed: Testbed) => {
    const { clock } = testbed;
    const startMs = clock.nowMs();
    let deadlineMs = startMs + MAX_DURATION_MS;
    const hasTime = (ms = 0) => clock.nowMs() + ms + MAX_TRIAL_MS < deadlineMs;
    await testbed.probes.setPaused(true);
    for (const experiment of experiments) {
      const { faults, reactionMs, differences, alternatives } = experiment;
      // Waiting for a failover costs next to nothing in virtual time.
      if (clock.isVirtual) deadlineMs += reactionMs;
      if (differences.length + alternatives.length === 0 || !hasTime(reactionMs + 2 * MAX_TRIAL_MS)) continue;
      testbed.emit({ type: 'wait', lab: testbed.lab.name, text: 'experiments that confirm the cause' });
      try {
        for (const fault of faults) {
          if (faultDefinitions[fault.kind].getNodeEffect(fault) !== 'running') testbed.unwatchNode(fault.node);
          await injectFault(testbed, fault);
        }
        await clock.sleep(reactionMs, testbed.signal);
        const confirmed = await runExperiment(testbed, experiment, hasTime);
        // No experiment can follow one with a fault, because there is no time to heal that.
        if (confirmed || faults[0]) return confirmed;
      } catch (error) {
        if (error instanceof ObservationError) return undefined;
        throw error;
      }
    }
    return undefined;
  };
  return { name: CONFIRM_ACTION_NAME, run };
}

async function runExperiment(testbed: Testbed, experiment: Experiment, hasTime: () => boolean) {
  const { lab } = testbed;
  const failingTrial = await findFailingTrial(listTrials(testbed, experiment), hasTime);
  if (!failingTrial) return undefined;
  const outcomes = new Map<string, string | undefined>();
  const tryCorrections = async (groups: readonly (readonly Suspect[])[]) => {
    const suspects = groups.flat();
    const key = JSON.stringify(suspects.map(({ node, correction }) => [node, correction?.apply]).sort());
    if (!outcomes.has(key) && hasTime()) outcomes.set(key, await withCorrections(testbed, suspects, failingTrial));
    return outcomes.get(key);
  };
  const groups = groupByCorrection(await findCurrentDifferences(testbed, experiment));
  let needed = groups[0] && (await tryCorrections(groups)) ? await minimize(groups, tryCorrections) : undefined;
  // One correction can break what another repairs.
  for (const group of groups) if (!needed && (await tryCorrections([group]))) needed = [group];
  for (const alternatives of groupBy(experiment.alternatives, ({ correction }) => correction?.description).values()) {
    const routes = groupByCorrection(alternatives);
    if (!needed && (await tryCorrections(routes))) needed = await minimize(routes, tryCorrections);
  }
  // Without time to finish, `needed` may still hold innocent settings. The lab may also have recovered by itself.
  if (!needed || !hasTime() || (await failingTrial())) return undefined;
  const outcome = await withCorrections(testbed, needed.flat(), failingTrial);
  if (!outcome) return undefined;
  const changes = needed.map(
    (group) => `${group[0]?.correction?.description} on ${formatList(group.map((s) => s.node))}`,
  );
  const suspects = needed.flat().map(({ correction, ...suspect }): Suspect => {
    const evidence = findSourceLine(lab, suspect.node, correction?.keywords);
    return evidence ? { ...suspect, evidence } : suspect;
  });
  return { step: experiment.step, suspects, confirmation: `with ${formatList(changes)}, ${outcome}` };
}

async function findFailingTrial(trials: readonly Trial[], hasTime: () => boolean): Promise<Trial | undefined> {
  for (const trial of trials) if (hasTime() && !(await trial())) return trial;
  return undefined;
}

/** Returns the differences that still exist. A later step may have changed or restarted a node. */
async function findCurrentDifferences(testbed: Testbed, { differences }: Experiment): Promise<readonly Suspect[]> {
  const { lab } = testbed;
  const nodes = [...new Set(differences.map(({ node }) => node))];
  const snapshots = await Promise.all(nodes.map((node) => snapshotNode(testbed, getNode(lab, node))));
  const current = snapshots.flatMap((snapshot) => listNodeSuspects(lab, snapshot));
  const identify = ({ node, text }: Suspect) => `${node} ${text.replace(/ packets \d+ bytes \d+/, '')}`;
  return differences.flatMap((suspect) => {
    const correction = current.find((other) => identify(other) === identify(suspect))?.correction;
    return correction ? { ...suspect, correction } : [];
  });
}

/** Groups the nodes that have the same mistake. */
function groupByCorrection(suspects: readonly Suspect[]): readonly (readonly Suspect[])[] {
  const groups = new Map<string, Suspect[]>();
  for (const suspect of suspects) {
    const key = `${suspect.correction?.description} ${suspect.text}`;
    groups.set(key, [...(groups.get(key) ?? []).filter(({ node }) => node !== suspect.node), suspect]);
  }
  return [...groups.values()];
}

/**
 * Returns a part of `items` that is sufficient, and from which nothing can be left out. All of them together must be
 * sufficient. Earlier items are preferred (Junker, "QuickXplain", AAAI 2004).
 */
export async function minimize<T>(
  items: readonly T[],
  isSufficient: (items: readonly T[]) => Promise<unknown>,
  base: readonly T[] = [],
): Promise<readonly T[]> {
  if (items.length === 1) return items;
  const [first, second] = [items.slice(0, items.length >> 1), items.slice(items.length >> 1)];
  if (await isSufficient([...base, ...first])) return minimize(first, isSufficient, base);
  const ofSecond = await minimize(second, isSufficient, [...base, ...first]);
  if (await isSufficient([...base, ...ofSecond])) return ofSecond;
  return [...(await minimize(first, isSufficient, [...base, ...ofSecond])), ...ofSecond];
}

/** Saves what the kernel changes as a side effect: static routes go with their address, and `ip_forward` sets each interface. */
const SAVE_STATE = `set +e; cd /proc/sys
  for family in 4 6; do for proto in boot static; do ip -$family route save proto $proto > /run/saved-routes-$family$proto; done; done
  sysctl net/ipv?/conf/*/forwarding net/ipv4/conf/all/accept_redirects net/ipv4/conf/all/promote_secondaries > /run/saved-sysctls
  sysctl -qw net.ipv4.conf.all.promote_secondaries=1`;
const RESTORE_ROUTES = 'for file in /run/saved-routes-*; do ip route restore < $file; done';
const RESTORE_STATE = `ip -4 route flush proto ${CORRECTION_PROTOCOL}; ip -6 route flush proto ${CORRECTION_PROTOCOL}
  ${RESTORE_ROUTES}; sysctl -qp /run/saved-sysctls; rm -f /run/saved-*`;

function withCorrections(testbed: Testbed, suspects: readonly Suspect[], trial: Trial): Promise<string | undefined> {
  const nodes = [...new Set(suspects.map(({ node }) => node))];
  const listCorrections = (node: string) => suspects.flatMap((s) => (s.node === node && s.correction) || []);
  const toCommand = (...lines: readonly string[]) => shellCommand('eval "$1"', lines.join('\n'));
  const changes = nodes.map((node) => {
    const undo = listCorrections(node).map((correction) => correction.undo);
    return createCommandChange(`an experiment on ${node}`, node, toCommand('set +e', ...undo.reverse(), RESTORE_STATE));
  });
  const buildCommand = (node: string) => {
    const commands = listCorrections(node).map(({ apply }) => apply);
    // Routes need the links and addresses that other corrections restore.
    const routes = commands.filter((command) => command.startsWith('ip route'));
    return toCommand(SAVE_STATE, ...commands.filter((command) => !routes.includes(command)), RESTORE_ROUTES, ...routes);
  };
  return testbed.changes.withChanges(
    changes,
    (executor) => Promise.all(nodes.map((node) => executor.tryRun(node, buildCommand(node)))),
    trial,
  );
}

function listTrials(testbed: Testbed, { trials, service, faults, faultyNodes }: Experiment): readonly Trial[] {
  const { lab } = testbed;
  const isUnaffected = (node: string) => !faultyNodes.includes(node);
  const running = lab.nodes.flatMap(({ name }) => (faults.some(({ node }) => node === name) ? [] : name));
  const flush = () => createCacheFlushAction(running).run(testbed);
  const directors = getDirectors(lab).flatMap(({ name }) => (isUnaffected(name) ? name : []));
  const count = limitRequestCount(service, REQUEST_COUNT);
  const clients = listExpectedClients(lab, service).flatMap(({ name }) => (isUnaffected(name) ? name : []));
  const send = async (options: RequestOptions = {}) => {
    await flush();
    const all = clients.map((client) =>
      sendBatch(testbed, service, { client, count, timeoutMs: REQUEST_TIMEOUT_MS, ...options }),
    );
    const requests = (await Promise.all(all)).flatMap((batch) => batch.requests);
    const failures = requests.filter(({ ok }) => !ok).length;
    if (requests.length >= REQUEST_COUNT && failures > 0 && failures < MIN_FAILURES)
      throw new ObservationError('the failure is too rare for an experiment');
    return requests.length > 0 && failures === 0 ? `${requests.length} of ${requests.length}` : undefined;
  };

  const sendRequests: Trial = async () => (await send())?.concat(' requests succeed');
  const sendLargeRequests: Trial = async () => {
    const postBytes = getLargeRequestBytes(lab, service) ?? 0;
    if (getServiceApp(service).largeResponseBytes === undefined)
      return (await send({ ...getPaddingOptions(service, postBytes), count: 4 }))?.concat(' large requests succeed');
    // Each download starts with empty caches, so that it needs path MTU discovery.
    for (let i = 0; i < 8; i++) if (!(await send({ path: '/big', count: 2 }))) return undefined;
    return `${16 * clients.length} of ${16 * clients.length} large responses arrive`;
  };
  const countOwners: Trial = async () => {
    const startUs = await testbed.sync();
    if (!(await send())) return undefined;
    const claims = findAddressClaims(testbed.recording.packets({ startUs }, 'control'), [service.vip]);
    const [owner = '', ...others] = new Set(claims.map(({ srcMac }) => describeMacOwner(lab, srcMac)));
    return others.length === 0 && directors.includes(owner) ? `only ${owner} claims ${service.vip}` : undefined;
  };
  // A failed health check hides its server from the requests, and takes too long to recover.
  const health = isVirtualService(service) && service.protocol === 'tcp' ? service.health : undefined;
  const servers = getRealServers(service).filter(({ node }) => isUnaffected(node));
  const targets = servers.map(({ address, port }) => ({ address, port: health?.port ?? port }));
  const connectToServers: Trial = async () => {
    await flush();
    const commands = targets.map(({ address, port }) => ['timeout', '0.3', 'nc', '-z', address, String(port)]);
    const connections = directors.flatMap((director) => commands.map((command) => testbed.tryRun(director, command)));
    if ((await Promise.all(connections)).some(({ code }) => code !== 0)) return undefined;
    return `the health checks can connect to ${formatList(targets.map((t) => formatEndpoint(t.address, t.port)))}`;
  };

  const all = {
    healthChecks: health && connectToServers,
    requests: sendRequests,
    vipOwner: countOwners,
    largeRequests: sendLargeRequests,
  };
  return TRIAL_KINDS.flatMap((kind) => (trials.has(kind) && all[kind]) || []);
}

/** Returns where the user made a setting, as a sentence. */
function findSourceLine(lab: Lab, name: string, keywords: readonly string[] = []): string | undefined {
  const { setup, sysctls } = getNode(lab, name);
  const matches = (text: string) => keywords.length > 0 && keywords.every((word) => text.includes(word));
  const lines = readFileText(setup).split('\n');
  const index = lines.findLastIndex((line) => matches(line.replace(/#.*/, '')));
  if (setup && index >= 0) return `${setup.path}:${index + 1} has "${lines[index]?.trim()}"`;
  const isInLabFile = Object.entries(sysctls).some((entry) => matches(entry.join('=')));
  return isInLabFile ? `The lab file sets it in \`sysctls\` of ${name}` : undefined;
}
