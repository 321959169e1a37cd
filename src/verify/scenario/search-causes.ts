// Searches for the cause of a failure by experiment: it removes the differences from a working counterpart until the failure
// goes, and then finds the smallest set that is needed (Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input", 2002).

import { faultDefinitions } from '../../cluster/faults/definitions.ts';
import { ignoreObservationError } from '../../core/errors/observation-error.ts';
import { isInventedNode, isInventedService } from '../../core/model/invented-parts.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findNodeByAddress,
  findSubnetLink,
  getAddressFamily,
  getDirectors,
  getNode,
  getNodeAddresses,
  getRoutingDomains,
  hasVrrpPeer,
  isDirector,
  listServices,
  listVrrpAddresses,
} from '../../core/model/lookup.ts';
import { type BlackBoxService, getRealServers, isVirtualService, type Service } from '../../core/model/service.ts';
import { masterDownIntervalMs } from '../../core/model/vrrp.ts';
import { modes } from '../../core/modes/index.ts';
import { formatList } from '../../core/text/format.ts';
import { groupBy, listGroups, uniqueBy } from '../../core/util/lists.ts';
import { injectFault } from '../../deploy/faults/active.ts';
import type { Action } from '../actions/action.ts';
import type { Testbed } from '../collect/testbed.ts';
import { isObservation, type SearchResult, type Suspect } from '../diagnosis/causes.ts';
import { readClues } from '../diagnosis/clues.ts';
import { admitTraffic, admitUntracked, trackIpvsConnections } from '../diagnosis/firewall-settings.ts';
import { type Incident, SEARCH_ACTION_NAME } from '../diagnosis/incident.ts';
import { findInventedOwner } from '../diagnosis/invented-cause.ts';
import { explainDoubtfulChange, mayBypassProxy, tokenize } from '../diagnosis/line-changes.ts';
import { formatAddRoute, listNodeSuspects } from '../diagnosis/node-settings.ts';
import {
  type Clues,
  describeLineChange,
  findSourceLine,
  hasOtherCopy,
  isTestable,
  listSuggestedChanges,
  type RankedChange,
  rankLineChanges,
} from '../diagnosis/rank-lines.ts';
import { listSymptoms } from '../diagnosis/symptoms.ts';
import { getOutageBudget } from '../prediction/allowances.ts';
import { getAdjacencyBudget } from '../prediction/budget.ts';
import { listFaultNodes, listPhases } from '../prediction/phases.ts';
import { getTimerCycleMs } from '../prediction/transitions.ts';
import { snapshotNode } from './snapshot-nodes.ts';
import {
  type Candidate,
  disablesConfiguration,
  isRepeatable,
  listTrials,
  type Reproduction,
  reproducesFailure,
  type Trial,
  type TrialResult,
  withCorrections,
} from './trials.ts';

/** In real time, whatever the lab's clock. */
const MAX_DURATION_MS = 30_000;
/** The real time that a trial takes apart from its wait, until one has been measured. */
const TRIAL_MS = 1500;
const VIRTUAL_SPEEDUP = 10;
const MAX_EXPERIMENTS = 3;
/** How many lines are tried alone. */
const MAX_TRIED_LINES = 6;
/** With more servers, 20 requests can miss one by chance. */
const MAX_COUNTED_SERVERS = 4;

/** A failure, and the settings to try. */
interface Experiment extends Reproduction {
  readonly step: number;
  /** How long the cluster may take to react to the faults. */
  readonly reactionMs: number;
  /** Differences from a node with defaults, most likely first. */
  readonly differences: readonly Suspect[];
  /** Other gateways for a route that the trace blames. They could also bypass the cause, so they are tried last. */
  readonly alternatives: readonly Suspect[];
}

export interface SearchOptions {
  /** Whether the lab stays up. A fault or a restarted program could then leave it with another master. */
  readonly keepsRunning?: boolean;
  readonly previous?: Lab | undefined;
  readonly skipsExperiments?: boolean;
}

/** Corrections that are made together, such as the same one on several nodes. */
type Group = readonly Candidate[];

/** Corrections with which a trial has succeeded. */
interface Cure {
  readonly candidates: Group;
  /** What has succeeded. */
  readonly effect: string;
  /** Why the corrections are no fix, if they are not. */
  readonly doubt?: string | undefined;
  /** See `SearchResult`. */
  readonly peers?: readonly string[];
}

/** Collects the failures of a run, and searches for their cause once every verdict is final. */
export class CauseSearch {
  readonly #testbed: Testbed;
  readonly #options: SearchOptions;
  readonly #experiments: Experiment[] = [];
  readonly #failures: { step: number; clues: Clues; answers: readonly Suspect[]; isDisputed: boolean }[] = [];
  /** The cure of an earlier trial, which stays in place while the search looks for a second error. */
  #base: Group = [];
  #deadlineMs = 0;
  #trialMs = TRIAL_MS;
  #trialCount = 0;

  constructor(testbed: Testbed, options: SearchOptions) {
    this.#testbed = testbed;
    this.#options = options;
  }

  /** Notes a check that has just failed, and plans an experiment unless an earlier one covers it. */
  addFailure(incident: Incident): void {
    const { lab, recording, failure, step } = incident;
    const faults = recording.faultsAt();
    if (!step || failure.id === 'reboot.persists' || this.#experiments.length > MAX_EXPERIMENTS) return;
    const symptoms = listSymptoms(incident);
    const traced = symptoms.flatMap(({ suspects }) => suspects);
    const index = lab.scenario.indexOf(step);
    // A warning has its own diagnosis, and may be harmless.
    this.#failures.push({
      step: failure.id === 'configuration.clean' ? -1 : index,
      clues: readClues(incident, symptoms),
      answers: traced,
      isDisputed:
        failure.id === 'table.services' ||
        incident.suspects.some(({ cause, scope }) => cause === 'other-listener' && scope === incident.target?.name),
    });
    // With random loss, any correction could seem to help.
    const isErratic = faults.some(({ kind }) => faultDefinitions[kind].isErratic);
    if (!isRepeatable(failure.id) || isErratic || (faults.length > 0 && this.#options.keepsRunning)) return;
    const service =
      incident.target ??
      listServices(lab).find(({ vip }) => incident.instances.some((v) => v.addresses.some((a) => a.address === vip)));
    const missedServers = failure.id === 'service.servers' ? [...(failure.about?.nodes ?? [])] : [];
    const earlier = this.#experiments.find(
      (e) => e.service?.name === service?.name && e.faults.at(-1) === faults.at(-1),
    );
    earlier?.checks.push(failure.id);
    earlier?.missedServers.push(...missedServers);
    if (earlier) return;
    const nodes = symptoms.flatMap((symptom) => symptom.nodes);
    const rank = (suspect: Suspect) => (traced.includes(suspect) ? 0 : 2) + (nodes.includes(suspect.node) ? 0 : 1);
    const phases =
      step.kind === 'fault' ? listPhases(lab, step).filter((p) => !p.heals && faults.includes(p.fault)) : [];
    const reactionsMs = phases.map((phase) => (service && getOutageBudget(phase, service)?.ms) ?? getSettlingMs(lab));
    const unreached = listUnreachedServers(lab, traced);
    this.#experiments.push({
      step: index,
      checks: [failure.id],
      missedServers,
      service,
      faults,
      reactionMs: Math.max(0, ...reactionsMs),
      faultyNodes: lab.nodes.flatMap(({ name }) => (incident.isFaulty(name) ? name : [])),
      // What a fault has changed on its node would look like an error.
      differences: [...incident.suspects, ...traced.filter(({ cause }) => cause === 'announcement')]
        .filter(({ node, correction }) => correction && !faults.flatMap(listFaultNodes).includes(node))
        .filter(({ node }) => !unreached.includes(node))
        .filter(({ cause }) => cause !== 'program' || !this.#options.keepsRunning)
        .sort((a, b) => rank(a) - rank(b)),
      alternatives: traced.flatMap((suspect) => (traced[0]?.destination ? listAlternativeRoutes(lab, suspect) : [])),
    });
  }

  /** The action that runs the search. Undefined if nothing has failed. */
  get action(): Action<SearchResult | undefined> | undefined {
    return this.#failures[0] && { name: SEARCH_ACTION_NAME, run: () => this.#search() };
  }

  async #search(): Promise<SearchResult | undefined> {
    const { lab } = this.#testbed;
    this.#deadlineMs = performance.now() + MAX_DURATION_MS;
    const step = this.#failures.find((failure) => failure.step >= 0)?.step;
    if (step === undefined) return undefined;
    const first = this.#failures.filter((failure) => failure.step <= step);
    const all = this.#failures.map(({ clues }) => clues);
    const collect = (key: Exclude<keyof Clues, 'topics'>) => first.flatMap(({ clues }) => clues[key]);
    const topics = first.flatMap(({ clues }) => clues.topics);
    // The lab expects the services of all directors, so each fails the one that only its peer has.
    const isRequested =
      !lab.hasDerivedScenario && lab.scenario[step]?.kind === 'contract' && topics.includes('service.responds');
    const isDisputed = lab.sourceMap !== undefined && !isRequested && first.some((failure) => failure.isDisputed);
    const nodes = isDisputed
      ? []
      : (all.find((clues) => getDirectors(lab).some(({ name }) => clues.nodes.includes(name)))?.nodes ??
        collect('nodes'));
    const firstClues = {
      nodes,
      topics,
      words: collect('words'),
      statuses: collect('statuses'),
      alerts: collect('alerts'),
    };
    const answers = first.flatMap((failure) => failure.answers);
    const lines = [...listSuggestedChanges(lab, answers), ...rankLineChanges(lab, firstClues, this.#options.previous)];
    const [known] = answers;
    const isExplained = known !== undefined && !isObservation(known);
    const eligible = lines.filter(
      (line) =>
        !isExplained || hasOtherCopy(line) || line.origin === 'repair' || (known.setting && line.origin === 'sibling'),
    );
    const toTry = eligible.filter(({ origin }) => !isDisputed || origin === 'previous');
    return this.#runExperiments(toTry, known).catch(ignoreObservationError);
  }

  #hasTime(waitMs: number): boolean {
    return performance.now() + this.#toRealMs(waitMs) + this.#trialMs < this.#deadlineMs;
  }

  /** Extends the search by the two trials that confirm a cure, so that a slow machine does not lose it. */
  #reserveConfirmation(waitMs: number): void {
    this.#deadlineMs = Math.max(this.#deadlineMs, performance.now() + 2 * (this.#toRealMs(waitMs) + this.#trialMs));
  }

  #toRealMs(waitMs: number): number {
    return this.#testbed.clock.isVirtual ? waitMs / VIRTUAL_SPEEDUP : waitMs;
  }

  async #runExperiments(lines: readonly RankedChange[], known: Suspect | undefined): Promise<SearchResult | undefined> {
    const testbed = this.#testbed;
    for (const experiment of this.#experiments) {
      const { faults, reactionMs, differences, alternatives } = experiment;
      const stopped = faults.flatMap((fault) =>
        faultDefinitions[fault.kind].getNodeEffect(fault) === 'running' ? [] : fault.node,
      );
      const reloaded = faults.flatMap(({ node, configFile }) => (configFile ? node : []));
      // Another port would only lead the requests around a failed server.
      const avoidsFault = ({ at }: RankedChange) => faults.length > 0 && at.text.startsWith('real_server ');
      const testable = lines.filter((line) => isTestable(line) && !(line.origin === 'sibling' && avoidsFault(line)));
      const edits = this.#options.keepsRunning
        ? []
        : testable.filter(
            ({ file }) => ![...stopped, ...reloaded].includes(file.node) && !mayBypassProxy(file, faults),
          );
      if (differences.length + alternatives.length + edits.length === 0 || !this.#hasTime(2 * reactionMs)) continue;
      await testbed.probes.setPaused(true);
      for (const node of stopped) testbed.unwatchNode(node);
      for (const fault of faults) await injectFault(testbed, fault);
      await testbed.clock.sleep(reactionMs, testbed.signal);
      const { found, isReproduced } = await this.#runTrials(experiment, edits, known);
      if (found) return toSearchResult(testbed.lab, experiment.step, found);
      const policies = differences.filter(({ chain }) => chain).map(({ text }) => text);
      if (isReproduced && this.#hasTime(0)) return { step: experiment.step, suspects: [], refuted: policies };
      // There is no time to heal a fault, or to try the same corrections again.
      if (faults.length > 0 || isReproduced) break;
    }
    return undefined;
  }

  /** Looks for a cure with each trial that fails, and then for a second error. The experiment's faults must be active. */
  async #runTrials(experiment: Experiment, edits: readonly RankedChange[], known: Suspect | undefined) {
    const settings = groupByCorrection(await findCurrentDifferences(this.#testbed, experiment));
    const isCorrected = (one: Candidate) =>
      this.#base.some(({ node, text }) => node === one.node && text.startsWith(one.text));
    let isReproduced = false;
    let found: Cure | undefined;
    for (const trial of listTrials(this.#testbed, experiment)) {
      const testsOnlyDirectors = trial.isDelayed || trial.ignoresFiles;
      if (found && testsOnlyDirectors) continue;
      const open = settings.filter((group) => !group.some(isCorrected));
      // A trial that takes its port from the files cannot judge a change of them.
      const untouched = edits.filter(
        ({ at }) => !trial.ignoresFiles && !this.#base.some(({ line }) => line?.at === at),
      );
      const attempts = planAttempts(experiment, trial, open, untouched, known);
      if (!found && attempts.length === 0) continue;
      const baseline = await this.#runTrial(trial, [], 0);
      if (!reproducesFailure(experiment.checks, baseline)) continue;
      const cure = await this.#findCure(experiment, trial, baseline, attempts);
      if (found) return { found: addSecondCure(found, cure), isReproduced: true };
      found = cure;
      this.#base = cure?.candidates ?? [];
      isReproduced = !trial.ignoresFiles;
      // Once the directors are in order, the requests can show a second error.
      const mayShowMore = cure ? !cure.doubt && testsOnlyDirectors : !isReproduced;
      if (!mayShowMore) break;
    }
    return { found, isReproduced };
  }

  /** Returns undefined if there is no time left, or the trial shows nothing. */
  async #runTrial(trial: Trial, candidates: Group, ownWaitMs: number): Promise<TrialResult | undefined> {
    const testbed = this.#testbed;
    const waitMs = this.#base[0] ? getSettlingMs(testbed.lab) : ownWaitMs;
    if (!this.#hasTime(waitMs)) return undefined;
    const startMs = performance.now();
    const what =
      candidates.length > 2 ? `${candidates.length} corrections` : describeCorrections(candidates) || 'no correction';
    const text = `experiment ${++this.#trialCount} of the diagnosis (${what})`;
    testbed.emit({ type: 'wait', lab: testbed.lab.name, text });
    const result = await withCorrections(testbed, [...this.#base, ...candidates], () =>
      testbed.clock.sleep(waitMs, testbed.signal).then(trial.run),
    ).catch(ignoreObservationError);
    this.#trialMs = Math.max(this.#trialMs, performance.now() - startMs - this.#toRealMs(waitMs));
    return result;
  }

  /** Finds the first attempt that cures the failure, and reduces it to the corrections that are needed. */
  async #findCure(
    experiment: Experiment,
    trial: Trial,
    baseline: TrialResult,
    attempts: readonly Attempt[],
  ): Promise<Cure | undefined> {
    const results = new Map<string, TrialResult | undefined>();
    /** Returns the result if it is a success. */
    const tryGroups = async (groups: readonly Group[], waits: boolean) => {
      const candidates = groups.flat();
      const key = JSON.stringify([waits, candidates.map((one) => `${one.text} ${describeCorrections([one])}`).sort()]);
      const run = () => this.#runTrial(trial, candidates, this.#getWaitMs(waits));
      // One stray timeout decides nothing. Taken for a failure, it would make an innocent correction seem necessary.
      if (!results.has(key)) results.set(key, (await run()) ?? (await run()));
      const result = results.get(key);
      if (!result?.success || avoidsBrokenNode(experiment, baseline, result)) return undefined;
      if (disablesConfiguration(baseline, result)) return undefined;
      return { ...result, success: result.success };
    };
    for (const { groups, waits } of attempts) {
      const whole = await tryGroups(groups, waits);
      if (!whole) continue;
      // A health check can hide a second error, so a part must reach as many servers as the whole.
      const serverCount = whole.servers.length > MAX_COUNTED_SERVERS ? 0 : whole.servers.length;
      const isSufficient = async (part: readonly Group[]) =>
        ((await tryGroups(part, waits))?.servers.length ?? -1) >= serverCount;
      const suspects: Group = (await minimize(groups, isSufficient)).flat();
      // Without time to finish, a larger set may still hold innocent settings.
      if (groupByCorrection(suspects).length === 1) this.#reserveConfirmation(this.#getWaitMs(waits));
      // Undoing restarts the same programs, so this also tells a cure from the effect of a restart.
      const control = await this.#runTrial(trial, [], this.#getWaitMs(waits));
      if (!reproducesFailure(experiment.checks, control)) return undefined;
      const result = waits ? whole : await this.#runTrial(trial, suspects, 0);
      if (!result?.success) return undefined;
      for (const narrower of listNarrowerCures(this.#testbed.lab, experiment.service, trial, suspects)) {
        const kept = await tryGroups([narrower], waits);
        if (kept) return this.#describeCure(narrower, kept.success, baseline);
      }
      const cure = this.#describeCure(suspects, result.success, baseline);
      return suspects.some(({ chain }) => chain) ? { ...cure, doubt: 'that admits all other traffic too' } : cure;
    }
    return undefined;
  }

  #getWaitMs(waits: boolean): number {
    return waits ? getSettlingMs(this.#testbed.lab) : 0;
  }

  #describeCure(candidates: Group, effect: string, baseline: TrialResult): Cure {
    const doubt = candidates.map(({ line }) => line && explainDoubtfulChange(line)).find(Boolean);
    if (doubt) return { candidates, effect, doubt };
    const peers = candidates.flatMap(({ line }) => (line?.origin === 'peer' && line.counterpart?.node) || []);
    const isContradicted =
      this.#testbed.lab.sourceMap &&
      this.#failures.some(({ clues }) => clues.topics.some((id) => id === 'files.match' || id === 'table.forward'));
    if (peers.length > 0 && isContradicted)
      return {
        candidates,
        effect,
        doubt: `the lab's servers follow the files of ${peers[0]}, which may be the wrong ones`,
      };
    // Directors that disagree are reconciled by a change of either, so that cure does not show which is wrong.
    return { candidates, effect, peers: baseline.hasRivals ? peers : [] };
  }
}

/** Combines the cure of the directors with that of the requests, which have still failed after it. */
export function addSecondCure(first: Cure, second: Cure | undefined): Cure {
  if (!second) return { ...first, doubt: 'requests still fail' };
  const candidates = [...first.candidates, ...second.candidates];
  return { ...first, candidates, effect: `${first.effect}; ${second.effect}`, doubt: second.doubt };
}

/** The only source of a fix, which is worded from the very corrections that were tried. */
export function toSearchResult(lab: Lab, step: number, cure: Cure): SearchResult {
  const { candidates, effect, peers = [] } = cure;
  const invented = candidates.map((candidate) => findInventedOwner(lab, candidate)).find((part) => part !== undefined);
  const doubt = cure.doubt ?? (invented && `that changes ${invented.description}`);
  const suspects = candidates.map((candidate) => toRecorded(lab, candidate));
  const change = describeCorrections(candidates);
  if (doubt) return { step, suspects, evidence: [`In an experiment (${change}), ${effect}, but ${doubt}`] };
  const evidence = peers.length > 0 ? ['The directors disagree, and the test does not show which is intended'] : [];
  return { step, suspects, peers, evidence, fix: change, confirmation: `with this fix, ${effect}` };
}

/** Lists the servers that cannot have lost a request, because the trace shows that a director has chosen a failed one. */
export function listUnreachedServers({ nodes }: Lab, traced: readonly Suspect[]): readonly string[] {
  const [answer] = traced;
  if (answer?.cause !== 'no-health-check' || answer.isUncertain) return [];
  return nodes.filter(({ kind }) => kind === 'realserver').map(({ name }) => name);
}

/** A correction that takes the traffic away from the broken node has not repaired it. */
function avoidsBrokenNode({ service, faultyNodes }: Experiment, baseline: TrialResult, result: TrialResult): boolean {
  if (baseline.directors.some((node) => !result.directors.includes(node))) return true;
  if (!service || baseline.servers.length === 0) return false;
  const expected = isVirtualService(service)
    ? service.realServers.map(({ node }) => node)
    : ((service as BlackBoxService).servers ?? []);
  const hadUnusedServer = expected.some((node) => !faultyNodes.includes(node) && !baseline.servers.includes(node));
  return hadUnusedServer && result.servers.every((node) => baseline.servers.includes(node));
}

/** A restarted router may wait this long before it replaces its first LSA (RFC 2328, appendix B). */
const MIN_LS_INTERVAL_MS = 5000;

/** Returns how long a lab's programs take to react to a correction. */
function getSettlingMs(lab: Lab): number {
  const longestMs = Math.max(
    getTimerCycleMs(lab),
    lab.proxyTimers?.recoveryMs ?? 0,
    lab.proxyTimers?.timeoutMs ?? 0,
    ...lab.vrrp.map((vrrp) => (vrrp.trackerDelayMs ?? 0) + masterDownIntervalMs(vrrp, 1)),
    ...getRoutingDomains(lab).map((domain) => getAdjacencyBudget(domain).ms),
    ...lab.ospf.map((domain) => getAdjacencyBudget(domain).ms + MIN_LS_INTERVAL_MS),
  );
  return longestMs + 500;
}

/** A set of corrections that may contain a cure, and whether its trials wait for the programs' timers. */
interface Attempt {
  readonly groups: readonly Group[];
  readonly waits: boolean;
}

/** Orders the sets to try. One correction can break what another repairs, so each set is followed by its parts. */
export function planAttempts(
  { alternatives }: Pick<Experiment, 'alternatives'>,
  trial: Omit<Trial, 'run'>,
  settings: readonly Group[],
  lines: readonly RankedChange[],
  known: Suspect | undefined,
): readonly Attempt[] {
  const toAttempts = (waits: boolean, ...sets: readonly (readonly Group[])[]) =>
    sets.flatMap((groups) => (groups[0] ? { groups, waits } : []));
  const separate = (groups: readonly Group[]) => groups.map((group) => [group]);
  const deviations = settings.filter(([one]) => !one?.mayBeNeeded);
  // Most routers send redirects, and no timer depends on them.
  const lasting = deviations.filter(([one]) => one?.cause !== 'redirects');
  const routes = listGroups(alternatives, ({ correction }) => correction?.description).map(groupByCorrection);
  const getCopyKey = ({ origin, file, counterpart }: RankedChange) =>
    origin === 'peer' ? `${file.node} ${counterpart?.node}` : origin;
  const copies = listGroups(lines.filter(hasOtherCopy), getCopyKey).map((own) =>
    groupByCorrection(own.map(toCandidate)),
  );
  const repairs = groupByCorrection(lines.filter(({ origin }) => origin === 'repair').map(toCandidate));
  // The old version has worked, and is what its owner would go back to.
  const isOld = (copy: readonly Group[]) => copy[0]?.[0]?.line?.origin === 'previous';
  const [ofFiles, ofState] = [
    toAttempts(true, ...copies.filter(isOld), repairs.slice(0, 1), repairs, ...copies.filter((one) => !isOld(one))),
    trial.ignoresFiles ? [] : toAttempts(true, lasting),
  ];
  const likely = copies[0] ? [] : [...separate(settings.filter(([one], i) => i === 0 || one?.mayBeNeeded)), ...routes];
  const prefersState = known?.correction && !lines.some((line) => hasOtherCopy(line) && line.isRelevant);
  const bestLines = groupByCorrection(lines.map(toCandidate)).slice(0, MAX_TRIED_LINES);
  return [
    ...(trial.isDelayed ? [] : toAttempts(false, deviations, settings, ...likely)),
    ...(prefersState ? [...ofState, ...ofFiles] : [...ofFiles, ...ofState]),
    ...toAttempts(true, copies[0] ? [...copies[0], ...lasting] : [], ...separate(bestLines)),
    ...toAttempts(trial.isDelayed, ...separate(settings), ...routes),
  ];
}

/** Lists cures that keep a firewall whose policy or final rule is to blame: each admits one kind of the lab's traffic. */
function listNarrowerCures(lab: Lab, service: Service | undefined, trial: Trial, suspects: Group): readonly Group[] {
  if (!suspects.some(({ chain }) => chain)) return [];
  // The user has no reason to open a port that only the lab uses.
  const ports =
    service && !isInventedService(lab, service.name)
      ? [service, ...getRealServers(service)].map(({ port }) => ({ protocol: service.protocol, port }))
      : [];
  const control = [
    ...(lab.vrrp[0] ? [{ protocol: 'vrrp' }, { protocol: 'ah' }] : []),
    ...(lab.bgp?.[0] ? [{ protocol: 'tcp', port: 179 }] : []),
    ...lab.ospf
      .slice(0, 1)
      .map(({ dialect }) => (dialect === 'babel' ? { protocol: 'udp', port: 6696 } : { protocol: 'ospf' })),
  ];
  const isTunnelled = service && isVirtualService(service) && modes[service.mode].forwardingPath.outer !== 'none';
  const all = [
    ...(trial.isDelayed ? control : ports),
    ...(isTunnelled ? [{ protocol: 'ipip' }, { protocol: 'gre' }] : []),
    { protocol: 'established' },
  ];
  const kinds = uniqueBy(all, (traffic) => JSON.stringify(traffic));
  const rules = kinds.map((traffic) => suspects.map((suspect) => admitTraffic(suspect, traffic)));
  const usesIpvs = service && isVirtualService(service) && suspects.every(({ node }) => isDirector(lab, node));
  if (!usesIpvs) return rules;
  const isIptablesOutput = ({ chain }: Suspect) => chain?.[1] === 'OUTPUT' && !chain[0].startsWith('nft ');
  const isOutputToBlame = !trial.isDelayed && suspects.every(isIptablesOutput);
  const forwarded = isOutputToBlame ? kinds.filter(({ protocol }) => protocol !== 'established') : [];
  const untracked = forwarded.map((traffic) => suspects.map((suspect) => admitUntracked(suspect, traffic)));
  return [...untracked, ...rules, suspects.map(trackIpvsConnections)];
}

function toCandidate(line: RankedChange): Candidate {
  return { ...describeLineChange(line), line };
}

/** Leaves out the commands and the files' texts, which may have secrets. */
function toRecorded(lab: Lab, candidate: Candidate): Suspect {
  const { correction: _, line: __, ...suspect } = candidate;
  return { ...suspect, source: findSourceLine(lab, candidate) };
}

/** Returns a text that the copies of an error share, in one file or in those of several nodes. */
function getLineKey(line: RankedChange): string {
  const { origin, file, at, added } = line;
  if (origin === 'repair') return `${origin} ${file.path} ${tokenize(at.text)[0]}`;
  const place = hasOtherCopy(line)
    ? [file.name, at.number]
    : [file.path, at.text, origin !== 'default' && at.parent?.text];
  return JSON.stringify([origin, place, added.map(({ text }) => text)]);
}

function describeCorrections(candidates: Group): string {
  const groups = groupBy(candidates, ({ change, correction }) => change ?? correction?.description);
  const listNodes = (own: Group) => formatList([...new Set(own.map(({ node }) => node))].sort());
  const changesByNodes = groupBy([...groups], ([, own]) => listNodes(own));
  return [...changesByNodes]
    .map(([nodes, own]) => `on ${nodes}, ${own.map(([change]) => change).join('; ')}`)
    .join('; ');
}

/** Returns a correction for each router that a node could use for the destination of a suspected route. */
function listAlternativeRoutes(lab: Lab, suspect: Suspect): readonly Suspect[] {
  const { node, destination } = suspect;
  // Another route on a router could lead around the error.
  if (!destination || getNode(lab, node).kind === 'switch') return [];
  // A route through a director's own address would break at the next failover.
  const routers = lab.nodes.filter(
    ({ name, kind }) => name !== node && (kind === 'director' || kind === 'switch') && !hasVrrpPeer(lab, name),
  );
  const vrrpAddresses = listVrrpAddresses(lab);
  return [...vrrpAddresses, ...routers.flatMap(getNodeAddresses)]
    .filter((via) => getAddressFamily(via) === getAddressFamily(destination) && findSubnetLink(getNode(lab, node), via))
    .filter((via) => !listServices(lab).some(({ vip }) => vip === via))
    .map((via) => ({ ...suspect, correction: createRouteCorrection(lab, destination, via) }));
}

/** A route to the lab's own client would help no real one, so those get a default route. */
function createRouteCorrection(lab: Lab, destination: string, via: string) {
  const owner = findNodeByAddress(lab, destination);
  if (owner?.kind !== 'client' || !isInventedNode(lab, owner.name)) {
    const route = `${destination} via ${via}`;
    return { description: `add a route to ${route}`, apply: formatAddRoute(route), undo: '' };
  }
  // The two halves of the address space take precedence over the node's default route, which can therefore stay.
  const halves = getAddressFamily(via) === 4 ? ['0.0.0.0/1', '128.0.0.0/1'] : ['::/1', '8000::/1'];
  const apply = halves.map((half) => formatAddRoute(`${half} via ${via}`)).join(' && ');
  return { description: `make ${via} the default gateway`, apply, undo: '' };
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
    if (suspect.cause === 'own-sysctl' || suspect.cause === 'announcement') return suspect;
    return correction ? { ...suspect, correction } : [];
  });
}

/** Groups the nodes that have the same error. */
function groupByCorrection(suspects: Group): readonly Group[] {
  const groups = new Map<string, Candidate[]>();
  for (const suspect of suspects) {
    const key = suspect.line ? getLineKey(suspect.line) : `${suspect.correction?.description} ${suspect.text}`;
    groups.set(key, [...(groups.get(key) ?? []).filter(({ node, line }) => line || node !== suspect.node), suspect]);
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
