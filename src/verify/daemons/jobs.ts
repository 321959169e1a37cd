// Runs a host's job for a moment on a healthy director. It works in the lab if it then keeps the VIPs.

import { findDaemon } from '../../cluster/daemons.ts';
import { classifyCommands } from '../../cluster/script-effects.ts';
import { withServerPools } from '../../cluster/server-pools.ts';
import { findListeningProgram, findPortServer, withStandIns } from '../../cluster/stand-ins.ts';
import { MAX_LEARNED_NETWORKS, withJobObservations, withLearnedNetworks } from '../../config/read.ts';
import { passOnlyNotes } from '../../core/events.ts';
import type { JobObservation, UserJob } from '../../core/model/daemons.ts';
import { isGuessedVip } from '../../core/model/invented-parts.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getNode, listServices } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { StandIn } from '../../core/model/user-files.ts';
import { formatEndpoint, getHostPrefix, isLoopback, parseAddress, parseSubnet } from '../../core/net/cidr.ts';
import { groupBy, uniqueBy } from '../../core/util/lists.ts';
import { attempt } from '../../core/util/safe-read.ts';
import { shellCommand } from '../../core/util/shell.ts';
import { LabExecutor } from '../../deploy/lab-executor.ts';
import { bringUp, takeDown } from '../../deploy/lifecycle.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import type { ObserveOptions } from '../proxies/observe.ts';
import { withIdleKeepalived } from '../scripts/keepalived-runs.ts';
import { isNewStandIn } from '../scripts/rehearsal.ts';
import {
  findMissingModule,
  listMissingPrograms,
  listNamedHosts,
  listNetworkLookups,
  listProcessLookups,
  listProgramStandIns,
  listWantedStandIns,
  type ScriptRun,
  traceScript,
} from '../scripts/trace.ts';
import { addAddresses, explainCopyFailure } from './observe.ts';

const RUN_SECONDS = 4;
/** The exit code of timeout(1). */
const STILL_RUNNING_CODE = 124;
/** Has a `sleep` that hardly waits, so that a script which counts its failures comes to a decision. */
const FAST_FOLDER = '/run/fast';
const ANNOUNCEMENT =
  /\bbirdc\w* .*enable|\bip( -\S+)* [ar]\w* (add|replace)|\bno neighbor \S+ shutdown|\bvtysh (?!.*\bno ).*\b(network|route|address) |\bannounce (route|ipv[46]) /;
const ROUTE_COMMAND = /^\S*echo (?:neighbor .* )?(?:announce|withdraw) (?:route|ipv[46] unicast) (\S+)/;
const STOPS_KEEPALIVED = /\b(stop|p?kill(all)?)\b.* keepalived|\bkeepalived stop\b/;
const CLIENT = /^(\S*\/)?(k?dig|drill|host|nslookup|curl|wget|nc|ping)$/;

function withdraws(command: string): boolean {
  return classifyCommands([command]).withdraws || STOPS_KEEPALIVED.test(command);
}

/** Describes the failure of a run's last request. One to the job's own director needs no Internet. */
export function describeFailedRequest({ contacts }: Pick<ScriptRun, 'contacts'>): string {
  const contact = contacts.at(-1);
  const address = parseAddress(contact?.address ?? '');
  if (!contact?.port || !address || !isLoopback(address)) return 'fails in the lab, which has no Internet';
  return `fails in the lab when it sends a request to ${formatEndpoint(contact.address, contact.port)}`;
}

/** Returns why a run does not show a job that is content with its director. */
function explainFailure(run: ScriptRun, source: string): string | undefined {
  const missing = listMissingPrograms(run, source)[0] ?? findMissingModule(run);
  if (missing !== undefined) return `the lab lacks ${missing}`;
  const commands = run.commands
    .map(({ argv }) => argv)
    .filter(([program = '']) => !/^(\S*\/)?(sh|env|timeout)$/.test(program));
  const decision = commands.map((argv) => argv.join(' ')).findLast((one) => withdraws(one) || ANNOUNCEMENT.test(one));
  if (decision !== undefined && withdraws(decision)) {
    // The lab passes each line that a process prints for ExaBGP to `echo`.
    const printed = /^\S*echo (.*)/.exec(decision)?.[1];
    const action = printed === undefined ? `runs \`${decision}\`` : `prints \`${printed}\``;
    return `it ${action} on a director that the lab takes for healthy`;
  }
  const request = run.commands.findLast(
    ({ argv: [program = ''], exitCode }) => CLIENT.test(program) && exitCode !== undefined,
  );
  if (decision === undefined && request?.exitCode) return `\`${request.argv[0]}\` ${describeFailedRequest(run)}`;
  const hasFailed = run.exitCode !== 0 && run.exitCode !== STILL_RUNNING_CODE;
  return hasFailed ? `it exits with ${run.exitCode} in the lab${run.stderr && ` (${run.stderr})`}` : undefined;
}

/** Lists the networks in the commands that a process has printed for ExaBGP. */
export function listCommandedNetworks({ commands }: Pick<ScriptRun, 'commands'>): readonly string[] {
  const words = commands.flatMap(({ argv }) => ROUTE_COMMAND.exec(argv.join(' '))?.[1] ?? []);
  const networks = words.flatMap((word) => {
    const address = parseAddress(word);
    if (address) return `${address.text}/${getHostPrefix(address.family)}`;
    return parseSubnet(word) ? word : [];
  });
  return [...new Set(networks)];
}

/** Returns a lab with the VIPs that its jobs have named, if it has only guessed its own. */
function withCommandedVips(lab: Lab, observations: readonly JobObservation[]): Lab | undefined {
  const networks = [...new Set(observations.flatMap((one) => one.networks ?? []))].slice(0, MAX_LEARNED_NETWORKS);
  const hasGuessedVip = (one: Lab) => listServices(one).some(({ vip }) => isGuessedVip(one, vip));
  // What a proxy or a daemon was seen to serve holds only for the addresses that it had.
  const isFixed = lab.proxyObservations ?? lab.daemonObservations ?? lab.change;
  if (networks.length === 0 || isFixed || !hasGuessedVip(lab)) return undefined;
  const corrected = attempt(() => withLearnedNetworks(lab, networks));
  return corrected && !hasGuessedVip(corrected) ? corrected : undefined;
}

async function traceJob(executor: LabExecutor, { node, name, script }: UserJob): Promise<ScriptRun> {
  const install = shellCommand(
    `mkdir -p $1; printf '#!/bin/sh\\nexec /bin/sleep 0.1\\n' > $1/sleep; chmod +x $1/sleep`,
    FAST_FOLDER,
  );
  await executor.run(node, install);
  const argv = shellCommand('PATH=$1:$PATH exec timeout $2 sh -c "$3"', FAST_FOLDER, String(RUN_SECONDS), script);
  return traceScript(executor, { node, role: 'check', name, keyword: '', command: script, argv, instances: [] });
}

/** Returns why a job may have been unable to react to a failure. */
function explainInaction(run: ScriptRun, source: string): string | undefined {
  const [missing] = listMissingPrograms(run, source);
  const hasReacted = run.commands.some(({ argv }) => withdraws(argv.join(' ')));
  return missing === undefined || hasReacted ? undefined : `the lab lacks ${missing}`;
}

/** Lists the addresses that a node has, including those from its boot, apart from the VIPs of virtual servers. */
async function listLocalAddresses(executor: LabExecutor, lab: Lab, node: LabNode): Promise<readonly string[]> {
  const output = await executor.run(node.name, ['ip', '-oneline', 'address']);
  const addresses = output.match(/(?<= inet6? )[\da-f.:]+/g) ?? [];
  return addresses.filter((address) => !lab.services.some(({ vip }) => vip === address));
}

/** Lists the lab's own programs on a director that a run has contacted or looked for. */
function listProbedPrograms(run: ScriptRun, node: LabNode, lab: Lab): readonly string[] {
  const contacted = listNetworkLookups(run, node, lab).flatMap((lookup) => {
    const isLocalPort = lookup.kind === 'port' && lookup.address === undefined;
    return isLocalPort ? (findPortServer(lab, node, lookup) ?? []) : [];
  });
  const sought = listProcessLookups(run).map(({ name }) => name);
  const standIns = [
    ...(node.programs ?? []).flatMap(({ name, isStandIn }) => (isStandIn ? name : [])),
    ...(node.standIns ?? []).map(({ program }) => program),
    ...node.serve.map(({ port }) => findListeningProgram(lab, node, port)),
  ];
  return [...new Set([...contacted, ...sought])].filter((name) => standIns.includes(name));
}

/**
 * Runs the jobs of a director in a copy of the lab, and again without its servers, because they then need other programs.
 * @param standIns Those that the copy has for the jobs. The results have them, and any further ones that a job has looked for.
 */
async function observeNode(
  executor: LabExecutor,
  lab: Lab,
  node: LabNode,
  jobs: readonly UserJob[],
  standIns: readonly StandIn[],
): Promise<readonly JobObservation[]> {
  await addAddresses(executor, node, jobs[0]?.vips ?? []);
  const healthy = [];
  for (const job of jobs) healthy.push({ job, run: await traceJob(executor, job) });
  const daemons = (node.programs ?? []).flatMap(({ name }) => findDaemon(name)?.name ?? []);
  const proxies = (lab.proxies ?? []).flatMap((proxy) => (proxy.node === node.name ? proxy.program : []));
  // A program of the user's may be what a job asks at such an address.
  const localAddresses = daemons.length + proxies.length > 0 ? [] : await listLocalAddresses(executor, lab, node);
  const listProbed = (run: ScriptRun) => listProbedPrograms({ ...run, localAddresses }, node, lab);
  const servers = new Set([...daemons, ...proxies, ...healthy.flatMap(({ run }) => listProbed(run))]);
  for (const server of servers) await executor.tryRun(node.name, ['svc', 'stop', server]);
  const isNew = (standIn: StandIn) => isNewStandIn(standIns, standIn);
  const observations: JobObservation[] = [];
  for (const { job, run } of healthy) {
    const { name, source } = job;
    const failure = explainFailure(run, source);
    const failingRun = await traceJob(executor, job);
    // A line in /etc/hosts would bypass a name server of the user's, which may be what the job checks.
    const mayNeedNames = failure !== undefined && daemons.length === 0;
    const hosts = mayNeedNames ? listNamedHosts(run, source).filter(isNew) : [];
    // An unknown name explains the failure, so no file needs to be guessed.
    const succeeded = failure === undefined || hosts.length > 0;
    const wanted = [
      ...listWantedStandIns({ ...run, localAddresses, succeeded }, source, node, lab, isNew),
      ...listProgramStandIns(failingRun, source, node, lab).filter(isNew),
    ];
    const error = failure ?? explainInaction(failingRun, source);
    const networks = listCommandedNetworks(run);
    const probedPrograms = listProbed(run);
    observations.push({
      node: node.name,
      name,
      standIns: [...standIns, ...wanted, ...hosts],
      ...(error !== undefined && { error }),
      ...(probedPrograms.length > 0 && { probedPrograms }),
      ...(networks.length > 0 && { networks }),
    });
  }
  return observations;
}

function toRehearsalLab({ scripts: _, ...lab }: Lab, jobs: readonly UserJob[]): Lab {
  const nodes = lab.nodes.map((node) => {
    const isJob = (name: string) => jobs.some((job) => job.node === node.name && job.name === name);
    const idle = node.programs ? { ...node, programs: node.programs.filter(({ name }) => !isJob(name)) } : node;
    return node.keepalived ? withIdleKeepalived(idle) : idle;
  });
  return withServerPools({ ...lab, name: `${lab.name.slice(0, 33)}-jobs`, scenario: [], nodes });
}

/** A round can uncover a program, the next the name of a host, the next its port, and the next a file. */
const MAX_ROUNDS = 5;

/** Returns a lab that has what its jobs need, and runs only those that work. Does nothing if it has been through this before. */
export async function observeJobs(engine: Engine, lab: Lab, options: ObserveOptions): Promise<Lab> {
  const { jobs = [] } = lab;
  if (jobs.length === 0) return lab;
  const { signal = new AbortController().signal } = options;
  const emit = passOnlyNotes(options.emit);
  options.emit({ type: 'wait', lab: lab.name, text: 'the health checks to show what they need' });
  let standIns: readonly StandIn[] = [];
  try {
    for (let round = 1; ; round++) {
      const extended = withStandIns(lab, standIns);
      const { running } = await bringUp(engine, toRehearsalLab(extended, jobs), { ...options, emit, recreate: true });
      const executor = new LabExecutor(engine, running, signal);
      const pending = [...groupBy(jobs, ({ node }) => node)].map(([name, own]) =>
        observeNode(executor, extended, getNode(extended, name), own, standIns),
      );
      const observations = (await Promise.all(pending)).flat();
      const corrected = withCommandedVips(lab, observations);
      if (corrected) return await observeJobs(engine, corrected, options);
      const wanted = uniqueBy(
        observations.flatMap((one) => one.standIns),
        (standIn) => JSON.stringify(standIn),
      );
      if (wanted.length === standIns.length || round === MAX_ROUNDS) return withJobObservations(lab, observations);
      standIns = wanted;
    }
  } catch (cause) {
    const error = explainCopyFailure(cause, signal);
    return withJobObservations(
      lab,
      jobs.map(({ node, name }) => ({ node, name, standIns: [], error })),
    );
  } finally {
    await takeDown(engine, toRehearsalLab(lab, jobs).name, emit);
  }
}
