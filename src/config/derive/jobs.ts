// The jobs with which the directors' hosts check their own health. One that does not work in the lab is left out, and named.

import { extendNode, SAFE_PATH, toInventedPart, withStandIns } from '../../cluster/stand-ins.ts';
import type { JobObservation, UserJob } from '../../core/model/daemons.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { StandIn } from '../../core/model/user-files.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { quoteArgument } from '../../core/util/shell.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import { type LocalFile, toUserFile } from '../../programs/common/config-folder.ts';
import { type HostFolder, listValues } from '../hosts/folder.ts';
import { getCode } from '../hosts/host.ts';
import { CONTROL_COMMAND, getJobSource, type HostJob, listHostJobs, MAX_PAUSE_SECONDS } from '../hosts/jobs.ts';
import type { DeriveContext, DerivedJob, Topology } from './context.ts';
import { listReachableVips } from './daemons.ts';
import { UNKNOWN_RECOVERY_MS } from './unknown-timers.ts';

/** Lists the programs that a director's routing daemon starts. */
function listHelperJobs({ cluster }: Topology, node: string): readonly HostJob[] {
  const { routing } = cluster.directors.find(({ name }) => name === node) ?? {};
  if (!routing) return [];
  const toHostFile = (target: string, file: LocalFile) => ({ ...file, target, text: file.bytes.toString() });
  const main = toHostFile(routing.program.path, routing.file);
  const included = [...routing.included].map(([target, file]) => toHostFile(target, file));
  return (routing.hints.helpers ?? []).map((helper) => ({
    name: helper.name,
    files: [main, ...included],
    script: helper.script,
    pauseSeconds: helper.pauseSeconds,
    isEnabled: true,
    helper,
  }));
}

/** Lists the jobs of the directors. Unless one works on all that have it, it runs on none. */
export function listJobs(
  context: Topology,
  folders: ReadonlyMap<string, HostFolder>,
  observations: readonly JobObservation[] | undefined,
): readonly DerivedJob[] {
  return getDirectors(context).flatMap(({ name: node }) => {
    const folder = folders.get(node);
    return [...(folder ? listHostJobs(folder) : []), ...listHelperJobs(context, node)].map((job) => {
      const alike = observations?.filter(({ name }) => name === job.name) ?? [];
      const isRare = (job.pauseSeconds ?? 0) > MAX_PAUSE_SECONDS;
      const observedError = alike.find((one) => one.error)?.error;
      const runError = isRare ? 'it runs less than once a minute' : (job.helper?.error ?? observedError);
      const error = job.startError ?? runError;
      const isRunning = error === undefined && !context.file.untested?.includes(`program ${job.name}`);
      return { ...job, node, observation: alike.find((one) => one.node === node), error, isRunning };
    });
  });
}

export function listUnobservedJobs(context: DeriveContext): readonly UserJob[] {
  return context.jobs
    .filter(({ isRunning, observation }) => isRunning && !observation)
    .map((job) => ({
      node: job.node,
      name: job.name,
      script: job.script,
      source: getJobSource(job),
      vips: listReachableVips(context),
    }));
}

/** A unit of such a job starts after the programs that it controls. */
const AWAIT_PROGRAMS = 'sleep 1; while svc status | grep -q " starting"; do sleep 0.2; done';

function formatJobCommand({ script, pauseSeconds }: DerivedJob): string {
  const run = `sh -c ${quoteArgument(script)} || true`;
  const runs =
    pauseSeconds === undefined ? `${run}; exec sleep infinity` : `while :; do ${run}; sleep ${pauseSeconds}; done`;
  return `${AWAIT_PROGRAMS}\n${runs}`;
}

/** Returns a node whose routing daemon announces its routes without the checks that do not work in the lab. */
export function withoutFailedChecks(node: LabNode, { jobs }: DeriveContext): LabNode {
  const helpers = jobs.flatMap((job) => (job.node === node.name && !job.isRunning && job.helper) || []);
  if (!node.routing || helpers.length === 0) return node;
  const { file } = node.routing;
  const text = helpers.reduce((edited, helper) => helper.skipCheck(edited), readFileText(file));
  const base64 = Buffer.from(text).toString('base64');
  return { ...node, routing: { ...node.routing, file: { ...file, base64 } } };
}

/** dnspython refuses to work without a name server in /etc/resolv.conf, even if a script names its own. */
const DNS_LIBRARY = /\bdns\.resolver\b|\bfrom dns import\b/;
const ADD_NAME_SERVER = 'grep -qs ^nameserver /etc/resolv.conf || echo nameserver 127.0.0.1 >> /etc/resolv.conf';

/** Returns a node that has the files of its jobs, and runs those that work. */
export function withJobs(node: LabNode, context: DeriveContext): LabNode {
  const addJob = (base: LabNode, job: DerivedJob) => {
    if (job.helper) return base;
    return extendNode(base, {
      files: Object.fromEntries(job.files.map((file) => [file.target, toUserFile(file)])),
      programs: job.isRunning ? [{ name: job.name, command: formatJobCommand(job), ready: [] }] : [],
    });
  };
  const jobs = context.jobs.filter((job) => job.node === node.name);
  const needsNameServer = jobs.some((job) => DNS_LIBRARY.test(getJobSource(job)));
  return jobs.reduce(addJob, needsNameServer ? extendNode(node, { preparation: [ADD_NAME_SERVER] }) : node);
}

/** A job without one of these withdraws a VIP for good. */
const RESTORING_WORD = /\b((re)?start|enable|configure|add|replace|(if)?up)\b/;

/** A trace does not show the commands that a routing daemon's client reads from a file or a pipe. */
const HIDDEN_COMMANDS = /\bvtysh +(-f\b|<)|\bbirdc6? +<|\| *(\S*\/)?(vtysh|birdc6?) *$/m;

function noteJob(job: DerivedJob, { notes }: DeriveContext): void {
  const { name, files, error, isRunning, difference, isEnabled, helper } = job;
  const [unit] = files;
  if (error !== undefined) {
    const outcome = helper ? 'announced the routes' : 'tested the rest';
    const text = `the lab has ${outcome} without ${helper ? `the process ${name}` : name}, because ${error}`;
    notes.omit(helper?.location ?? { file: unit.path, line: 1 }, text, `program ${name}`);
    notes.invent(undefined, { kind: 'setting', description: `the absence of the program ${name}`, mayFail: 'cluster' });
  }
  if (!isRunning) return;
  if (helper) {
    notes.assume(undefined, `the process ${name} may do all that root may`);
    return;
  }
  if (!isEnabled) notes.assume(undefined, `${name} starts at boot, although no file shows that`);
  if (difference !== undefined)
    notes.omit({ file: unit.path, line: 1 }, `${name} has run, but ${difference}`, `unit ${name}`);
  const code = [job.script, ...job.files.map(getCode)].join('\n');
  if (CONTROL_COMMAND.test(code) && !RESTORING_WORD.test(code)) {
    const description = `the repair of a fault, which does not undo the withdrawal by ${name} as an operator would`;
    notes.invent(undefined, { kind: 'setting', description, mayFail: 'cluster' });
  }
  if (HIDDEN_COMMANDS.test(code)) {
    const description = `directors that satisfy ${name}, whose withdrawals the lab cannot see`;
    notes.invent(undefined, { kind: 'setting', description, mayFail: 'cluster' });
  }
  const [boundUnit] = listValues(unit.text, 'BindsTo|PartOf|Requires').filter((value) => value.includes('.service'));
  if (boundUnit === undefined) return;
  const description = `${name} running throughout, although systemd stops and restarts it with ${boundUnit}`;
  notes.invent(undefined, { kind: 'setting', description, mayFail: 'cluster' });
}

/** Matches a program of NixOS, and the interpreter of a script that is not where Debian has it. */
const FOREIGN_PROGRAM =
  /\/(nix\/store\/[\w.+-]+|run\/current-system\/sw|run\/wrappers)\/s?bin\/[\w.-]+|(?<=^#! ?)\/(usr\/local|usr\/pkg|opt)\/[\w./-]+/gm;

/** A trace would blame the script itself for a missing interpreter, and shows only the programs that one run calls. */
function listForeignPrograms(job: DerivedJob): readonly StandIn[] {
  const paths = getJobSource(job).match(FOREIGN_PROGRAM) ?? [];
  const missing = paths.filter((path) => SAFE_PATH.test(path) && !job.files.some(({ target }) => target === path));
  return missing.map((path) => ({ kind: 'program', path }));
}

function listJobStandIns({ jobs }: DeriveContext): readonly StandIn[] {
  const running = jobs.filter(({ isRunning }) => isRunning);
  const needed = running.flatMap((job) => [...listForeignPrograms(job), ...(job.observation?.standIns ?? [])]);
  return uniqueBy(needed, (standIn) => JSON.stringify(standIn));
}

/** Notes how each job differs from the user's. A lab cannot pass without one of them. */
export function noteJobs(context: DeriveContext): void {
  const { jobs, notes } = context;
  for (const job of jobs) noteJob(job, context);
  for (const standIn of listJobStandIns(context)) notes.invent(undefined, toInventedPart(standIn));
}

/** Returns a lab with what its jobs need. */
export function withJobNeeds(lab: Lab, context: DeriveContext): Lab {
  const standIns = listJobStandIns(context);
  return standIns.length > 0 ? withStandIns(lab, standIns) : lab;
}

/** With pauses up to this, a job reacts within the time for which a step watches any outage. */
const SHORT_PAUSE_SECONDS = 2;

function mayBeSlow(job: DerivedJob): boolean {
  const sleeps = [...getJobSource(job).matchAll(/\bsleep[ (]+([^\s;)]+)/g)].map(([, seconds]) => Number(seconds));
  const pauses = [...sleeps, job.pauseSeconds ?? 0];
  return job.isRunning && !pauses.every((seconds) => seconds <= SHORT_PAUSE_SECONDS);
}

/** Returns a lab that waits for its slow jobs. No reader knows when they add or withdraw a VIP. */
export function withJobTimers(lab: Lab, { jobs }: DeriveContext): Lab {
  if (!lab.blackBoxServices || !jobs.some(mayBeSlow)) return lab;
  const unknownTimers = { recoveryMs: UNKNOWN_RECOVERY_MS, balancers: [], checksServers: false };
  return { ...lab, blackBoxServices: lab.blackBoxServices.map((service) => ({ ...service, unknownTimers })) };
}
