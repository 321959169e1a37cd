// Searches for the cause of a failure by experiment: it removes the differences from a working counterpart until the failure
// goes, and then finds the smallest set that is needed (Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input", 2002).

import { faultDefinitions } from '../../cluster/faults/definitions.ts';
import { lintLab } from '../../config/lint/lint.ts';
import { ignoreObservationError } from '../../core/errors/observation-error.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findSubnetLink,
  getAddressFamily,
  getDirectors,
  getNode,
  getNodeAddresses,
  getRoutingDomains,
  listServices,
} from '../../core/model/lookup.ts';
import { type BlackBoxService, getRealServers, isVirtualService, type Service } from '../../core/model/service.ts';
import { masterDownIntervalMs } from '../../core/model/vrrp.ts';
import { formatList } from '../../core/text/format.ts';
import { groupBy, listGroups, uniqueBy } from '../../core/util/lists.ts';
import { injectFault } from '../../deploy/faults/active.ts';
import type { Action } from '../actions/action.ts';
import type { Testbed } from '../collect/testbed.ts';
import { isObservation, type SearchResult, type Suspect } from '../diagnosis/causes.ts';
import { readClues } from '../diagnosis/clues.ts';
import { listSymptoms } from '../diagnosis/diagnose-run.ts';
import { type Incident, SEARCH_ACTION_NAME } from '../diagnosis/incident.ts';
import { tokenize } from '../diagnosis/line-changes.ts';
import { admitTraffic, formatAddRoute, listNodeSuspects } from '../diagnosis/node-settings.ts';
import {
  type Clues,
  describeLineChange,
  findSourceLine,
  hasOtherCopy,
  isTestable,
  type RankedChange,
  rankLineChanges,
} from '../diagnosis/rank-lines.ts';
import { getAdjacencyBudget } from '../prediction/budget.ts';
import { getOutageBudget } from '../prediction/damage.ts';
import { listFaultNodes, listPhases } from '../prediction/phases.ts';
import { getTimerCycleMs } from '../prediction/transitions.ts';
import { snapshotNode } from './snapshot-nodes.ts';
import {
  type Candidate,
  isRepeatable,
  listTrials,
  type Reproduction,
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
/** How many lines are tried alone, and named without an experiment. */
const MAX_TRIED_LINES = 6;
const MAX_LIKELY_LINES = 3;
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

type Cure = Omit<SearchResult, 'step'>;

/** Collects the failures of a run, and searches for their cause once every verdict is final. */
export class CauseSearch {
  readonly #testbed: Testbed;
  readonly #options: SearchOptions;
  readonly #experiments: Experiment[] = [];
  readonly #failures: { step: number; clues: Clues; suspect: Suspect | undefined; isDisputed: boolean }[] = [];
  /** The lines whose change alone has not helped. */
  readonly #refuted = new Set<RankedChange | undefined>();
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
    if (!step || this.#experiments.length > MAX_EXPERIMENTS) return;
    const symptoms = listSymptoms(incident);
    const traced = symptoms.flatMap(({ suspects }) => suspects);
    const index = lab.scenario.indexOf(step);
    // A warning has its own diagnosis, and may be harmless.
    this.#failures.push({
      step: failure.id === 'configuration.clean' ? -1 : index,
      clues: readClues(incident, symptoms),
      suspect: traced[0],
      isDisputed: failure.id === 'table.services' || hasOtherListeners(lab, incident.target),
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
    this.#experiments.push({
      step: index,
      checks: [failure.id],
      missedServers,
      service,
      faults,
      reactionMs: Math.max(0, ...reactionsMs),
      faultyNodes: lab.nodes.flatMap(({ name }) => (incident.isFaulty(name) ? name : [])),
      // What a fault has changed on its node would look like an error.
      differences: incident.suspects
        .filter(({ node, correction }) => correction && !faults.flatMap(listFaultNodes).includes(node))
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
    const collect = (key: keyof Clues) => first.flatMap(({ clues }) => clues[key]);
    // The lab expects the services of all directors, so each fails the one that only its peer has.
    const isRequested =
      !lab.hasDerivedScenario &&
      lab.scenario[step]?.kind === 'contract' &&
      collect('topics').includes('service.responds');
    const isDisputed = lab.sourceMap !== undefined && !isRequested && first.some((failure) => failure.isDisputed);
    const nodes = isDisputed
      ? []
      : (all.find((clues) => getDirectors(lab).some(({ name }) => clues.nodes.includes(name)))?.nodes ??
        collect('nodes'));
    const firstClues = {
      nodes,
      topics: collect('topics'),
      words: collect('words'),
      statuses: collect('statuses'),
      alerts: collect('alerts'),
    };
    const lines = rankLineChanges(lab, firstClues, this.#options.previous);
    const known = first.find(({ suspect }) => suspect)?.suspect;
    const isExplained = known !== undefined && !isObservation(known);
    const eligible = lines.filter(
      (line) => !isExplained || hasOtherCopy(line) || (known.setting && line.origin === 'sibling'),
    );
    const toTry = eligible.filter(({ origin }) => !isDisputed || origin === 'previous');
    const cure = await this.#runExperiments(toTry, known).catch(ignoreObservationError);
    if (cure) {
      const sources = cure.suspects.flatMap((suspect) => findSourceChange(lab, lines, suspect) ?? []);
      const suspects = [...cure.suspects, ...sources.map(toCandidate)];
      const evidence = [...(cure.evidence ?? []), ...listOtherDifferences(lines, suspects)];
      return { ...cure, suspects: suspects.map((suspect) => toRecorded(lab, suspect)), evidence };
    }
    const remaining = eligible.filter((line) =>
      isExplained
        ? line.origin === 'previous' ||
          (hasOtherCopy(line) &&
            (line.isRelevant || sharesTokens(line, known) || (known.setting && line.file.node === known.node)))
        : hasOtherCopy(line) || line.origin === 'default' || !this.#refuted.has(line),
    );
    const likely = selectLikelyLines(remaining);
    const isGuess = !likely.some(hasOtherCopy);
    const others = isGuess
      ? describeOthers('This line also fits', uniqueBy(remaining, ({ at }) => at.text).slice(1))
      : listOtherDifferences(lines, likely.map(toCandidate));
    return {
      step,
      suspects: likely.map((line) => toRecorded(lab, toCandidate(line))),
      ...(!nodes[0] && likely[0]?.origin === 'peer' && { peers: [likely[0].counterpart?.node ?? []].flat() }),
      isGuess,
      evidence: [(isGuess && known && findSourceLine(lab, known)) || [], others].flat(),
    };
  }

  #hasTime(waitMs: number): boolean {
    return performance.now() + this.#toRealMs(waitMs) + this.#trialMs < this.#deadlineMs;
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
      const edits = this.#options.keepsRunning
        ? []
        : lines.filter((line) => isTestable(line) && ![...stopped, ...reloaded].includes(line.file.node));
      if (differences.length + alternatives.length + edits.length === 0 || !this.#hasTime(2 * reactionMs)) continue;
      await testbed.probes.setPaused(true);
      for (const node of stopped) testbed.unwatchNode(node);
      for (const fault of faults) await injectFault(testbed, fault);
      await testbed.clock.sleep(reactionMs, testbed.signal);
      const { found, isReproduced } = await this.#runTrials(experiment, edits, known);
      if (found) return found;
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
    let found: SearchResult | undefined;
    for (const trial of listTrials(this.#testbed, experiment)) {
      const testsOnlyDirectors = trial.isDelayed || trial.ignoresFiles;
      if (found && testsOnlyDirectors) continue;
      const open = settings.filter((group) => !group.some(isCorrected));
      // A trial that takes its port from the files cannot judge a change of them.
      const untouched = edits.filter(
        ({ at }) => !trial.ignoresFiles && !this.#base.some(({ line }) => line?.at === at),
      );
      const attempts = planAttempts(experiment, trial, open, untouched, known);
      const baseline = attempts[0] && (await this.#runTrial(trial, [], 0));
      if (!baseline || baseline.success) continue;
      const cure = await this.#findCure(experiment, trial, baseline, attempts);
      if (found && cure?.confirmation) {
        const suspects = [...found.suspects, ...cure.suspects];
        const confirmation = `${found.confirmation}; then, ${cure.confirmation}`;
        return { found: { ...found, suspects, confirmation }, isReproduced: true };
      }
      found ??= cure && { step: experiment.step, ...cure };
      this.#base = found?.suspects ?? [];
      isReproduced = !trial.ignoresFiles;
      // Once the directors are in order, the requests can show a second error.
      const mayShowMore = cure ? cure.confirmation && testsOnlyDirectors : !isReproduced;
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
    const what = candidates[2]
      ? `${candidates.length} corrections`
      : describeCorrections(candidates) || 'no correction';
    const text = `experiment ${++this.#trialCount} of the diagnosis, with ${what}`;
    testbed.emit({ type: 'wait', lab: testbed.lab.name, text });
    const result = await withCorrections(testbed, [...this.#base, ...candidates], () =>
      testbed.clock.sleep(waitMs, testbed.signal).then(trial.run),
    ).catch(ignoreObservationError);
    if (result && !result.success) for (const { line } of candidates) this.#refuted.add(line);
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
      if (!results.has(key)) results.set(key, await this.#runTrial(trial, candidates, this.#getWaitMs(waits)));
      const result = results.get(key);
      return result?.success && !avoidsBrokenNode(experiment, baseline, result) ? result : undefined;
    };
    for (const { groups, waits } of attempts) {
      const whole = await tryGroups(groups, waits);
      if (!whole) continue;
      // A health check can hide a second error, so a part must reach as many servers as the whole.
      const serverCount = whole.servers.length > MAX_COUNTED_SERVERS ? 0 : whole.servers.length;
      const isSufficient = async (part: readonly Group[]) =>
        ((await tryGroups(part, waits))?.servers.length ?? -1) >= serverCount;
      const suspects: Group = (await minimize(groups, isSufficient)).flat();
      // Undoing restarts the same programs, so this also tells a cure from the effect of a restart.
      const control = await this.#runTrial(trial, [], this.#getWaitMs(waits));
      // Without time to finish, the set may still hold innocent settings.
      if (!control) return groupByCorrection(suspects).length > 1 ? undefined : { suspects };
      if (control.success) return undefined;
      const result = waits ? whole : await this.#runTrial(trial, suspects, 0);
      if (!result?.success) return undefined;
      for (const narrower of listNarrowerCures(this.#testbed.lab, experiment.service, trial, suspects)) {
        const kept = await tryGroups([narrower], waits);
        if (kept) return this.#describeCure(narrower, kept, baseline);
      }
      return this.#describeCure(suspects, result, baseline);
    }
    return undefined;
  }

  #getWaitMs(waits: boolean): number {
    return waits ? getSettlingMs(this.#testbed.lab) : 0;
  }

  #describeCure(suspects: Group, result: TrialResult, baseline: TrialResult): Cure {
    const effect = `${describeCorrections(suspects)}, ${result.success}`;
    // Removing a statement also cures an error in whatever it refers to. If the directors' files contradict each other,
    // the lab's servers follow one of them, which may be the wrong one.
    const isContradicted =
      this.#testbed.lab.sourceMap &&
      this.#failures.some(({ clues }) => clues.topics.some((id) => id === 'files.match' || id === 'table.forward'));
    if (suspects.some(({ line }) => line?.origin === 'default' || (line?.origin === 'peer' && isContradicted)))
      return { suspects, evidence: [`With ${effect}`] };
    // Directors that disagree are reconciled by a change of either, so that cure does not show which is wrong.
    const peers = baseline.hasRivals
      ? suspects.flatMap(({ line }) => (line?.origin === 'peer' && line.counterpart?.node) || [])
      : [];
    return { suspects, confirmation: `with ${effect}`, ...(peers.length > 0 && { peers }) };
  }
}

/** Only the script or ruleset can show what a node's state lacks, such as a rule that accepts the traffic. */
function findSourceChange(lab: Lab, lines: readonly RankedChange[], suspect: Suspect): RankedChange | undefined {
  if (!suspect.correction || (!suspect.chain && findSourceLine(lab, suspect))) return undefined;
  const own = lines.filter((line) => hasOtherCopy(line) && line.file.node === suspect.node);
  return own.find((line) => !isTestable(line) && sharesTokens(line, suspect));
}

function describeOthers(heading: string, lines: readonly RankedChange[]): readonly string[] {
  const shown = lines.slice(0, MAX_LIKELY_LINES - 1);
  return shown.map((line) => `${heading}: on ${line.file.node}, ${describeLineChange(line).text}`);
}

/** A second error may show only in a step that did not run. */
function listOtherDifferences(lines: readonly RankedChange[], named: Group): readonly string[] {
  const listNumbers = ({ removed, added }: RankedChange) => [...removed, ...added].map(({ number }) => number);
  const covers = ({ node, line }: Candidate, other: RankedChange) => {
    if (![other.file.node, other.counterpart?.node].includes(node)) return false;
    if (!line) return !other.file.path.startsWith('/');
    return line.file.path === other.file.path && listNumbers(other).some((n) => listNumbers(line).includes(n));
  };
  const rest = lines.filter((line) => hasOtherCopy(line) && !named.some((candidate) => covers(candidate, line)));
  const onePerFile = uniqueBy(rest, ({ file }) => file.path);
  return describeOthers('Another difference, not tested', onePerFile);
}

/** Returns whether the directors' proxies disagree on whether they have a service's port, or on what it speaks. */
function hasOtherListeners(lab: Lab, service: Service | undefined): boolean {
  const proxies = (lab.proxyObservations ?? []).filter(({ node }) => getNode(lab, node).kind === 'director');
  const protocols = listGroups(proxies, ({ node }) => node).map((own) => {
    const listeners = own.flatMap((proxy) => proxy.listeners).filter(({ port }) => port === service?.port);
    const routes = listeners.flatMap((listener) => listener.routes);
    return [listeners.length > 0, routes.some((r) => r.usesTls), routes.some((r) => r.sendsProxyHeader)].join();
  });
  return new Set(protocols).size > 1;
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

/** Returns how long a lab's programs take to react to a correction. */
function getSettlingMs(lab: Lab): number {
  const longestMs = Math.max(
    getTimerCycleMs(lab),
    lab.proxyTimers?.recoveryMs ?? 0,
    lab.proxyTimers?.timeoutMs ?? 0,
    ...lab.vrrp.map((vrrp) => (vrrp.trackerDelayMs ?? 0) + masterDownIntervalMs(vrrp, 1)),
    ...getRoutingDomains(lab).map((domain) => getAdjacencyBudget(domain).ms),
  );
  return longestMs + 500;
}

/** A set of corrections that may contain a cure, and whether its trials wait for the programs' timers. */
interface Attempt {
  readonly groups: readonly Group[];
  readonly waits: boolean;
}

/** Orders the sets to try. One correction can break what another repairs, so each set is followed by its parts. */
function planAttempts(
  { alternatives }: Experiment,
  trial: Trial,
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
  const [ofFiles, ofState] = [toAttempts(true, ...copies), trial.ignoresFiles ? [] : toAttempts(true, lasting)];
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
  const ports = service
    ? [service, ...getRealServers(service)].map(({ port }) => ({ protocol: service.protocol, port }))
    : [];
  const control = [
    ...(lab.vrrp[0] ? [{ protocol: 'vrrp' }] : []),
    ...(lab.bgp?.[0] ? [{ protocol: 'tcp', port: 179 }] : []),
    ...(lab.ospf[0] ? [{ protocol: 'ospf' }] : []),
  ];
  const all = [...(trial.isDelayed ? control : ports), { protocol: 'established' }];
  const kinds = uniqueBy(all, (traffic) => JSON.stringify(traffic));
  return kinds.map((traffic) => suspects.map((suspect) => admitTraffic(suspect, traffic)));
}

function toCandidate(line: RankedChange): Candidate {
  return { ...describeLineChange(line), line };
}

/** Leaves out the commands and the files' texts, which may have secrets. */
function toRecorded(lab: Lab, candidate: Candidate): Suspect {
  const { correction: _, line: __, ...suspect } = candidate;
  const evidence = findSourceLine(lab, candidate) ?? suspect.evidence;
  const conflict =
    ['rule', 'translation'].includes(suspect.cause) && lintLab({ lab }).find(({ id }) => id === 'conntrack-conflict');
  return {
    ...suspect,
    evidence,
    ...(conflict && { evidence: [evidence ?? [], conflict.message].flat().join('; '), fix: conflict.fix }),
  };
}

function sharesTokens({ removed, added }: RankedChange, { correction, setting, chain }: Suspect): boolean {
  const text = [...removed, ...added].map((line) => line.text).join(' ');
  return chain
    ? /accept/i.test(text)
    : [...(correction?.keywords ?? []), setting?.keyword ?? '']
        .flatMap(tokenize)
        .some((word) => word.length > 2 && text.includes(word));
}

/** Returns the best line, on every node that has it, and the other differences of its node that fit the failure. */
function selectLikelyLines(lines: readonly RankedChange[]): readonly RankedChange[] {
  const [best] = lines;
  if (!best) return [];
  const isAlike = ({ origin, file, isRelevant }: RankedChange) =>
    origin === best.origin && file.node === best.file.node && isRelevant === best.isRelevant;
  const own = hasOtherCopy(best) ? lines.filter(isAlike).slice(0, MAX_LIKELY_LINES) : [best];
  const keys = own.map(getLineKey);
  return lines.filter((line) => keys.includes(getLineKey(line))).slice(0, 2 * MAX_LIKELY_LINES);
}

/** Returns a text that the copies of an error share, in one file or in those of several nodes. */
function getLineKey(line: RankedChange): string {
  const { origin, file, at, added } = line;
  const place = hasOtherCopy(line)
    ? [file.name, at.number]
    : [file.path, at.text, origin !== 'default' && at.parent?.text];
  return JSON.stringify([origin, place, added.map(({ text }) => text)]);
}

function describeCorrections(candidates: Group): string {
  const groups = groupBy(candidates, ({ change, correction }) => change ?? correction?.description);
  return formatList(
    [...groups].map(([change, own]) => `${change} on ${formatList([...new Set(own.map(({ node }) => node))].sort())}`),
  );
}

/** Returns a correction for each router that a node could use for the destination of a suspected route. */
function listAlternativeRoutes(lab: Lab, suspect: Suspect): readonly Suspect[] {
  const { node, destination } = suspect;
  // Another route on a router could lead around the error.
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

/** Returns the differences that still exist. A later step may have changed or restarted a node. */
async function findCurrentDifferences(testbed: Testbed, { differences }: Experiment): Promise<readonly Suspect[]> {
  const { lab } = testbed;
  const nodes = [...new Set(differences.map(({ node }) => node))];
  const snapshots = await Promise.all(nodes.map((node) => snapshotNode(testbed, getNode(lab, node))));
  const current = snapshots.flatMap((snapshot) => listNodeSuspects(lab, snapshot));
  const identify = ({ node, text }: Suspect) => `${node} ${text.replace(/ packets \d+ bytes \d+/, '')}`;
  return differences.flatMap((suspect) => {
    const correction = current.find((other) => identify(other) === identify(suspect))?.correction;
    if (suspect.cause === 'own-sysctl') return suspect;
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
