// A director runs its configuration unchanged, so the lab supplies what that refers to: programs, processes and users.
import { basename, dirname } from 'node:path';
import type { DirectorConfig, ReferencedProgram, TrackerConfig } from '../keepalived/config-model.ts';
import type { ImportNotes } from '../keepalived/notes.ts';
import { getTrackerKey } from '../keepalived/read-trackers.ts';
import { getCommandProgram } from '../keepalived/statements.ts';
import { isProgramAvailable } from './health.ts';
import type { StandIns, TrackerSwitch } from './input.ts';

/** The file to which the stand-ins of notify scripts append their command line. */
export const NOTIFICATION_LOG = '/tmp/notifications';
const WEB_SERVER = 'nginx';
/** Restricts what goes into generated commands. */
const SAFE_NAME = /^\w[\w.-]*$/;
const SAFE_PATH = /^(\/[\w.@+-]+)+$/;

/** Common shell idioms for testing whether a process is running. */
const PROCESS_PATTERNS = [
  /\b(?:(?:killall|pkill)(?= -(?:0|s 0)\b)|pidof|pgrep)(?: -u root| -(?![uUgGP]\b)\S+)*(?: 0)? ["']?(\w[\w.-]*)/,
  /\bps\b[^|\n]* -C ?["']?(\w[\w.-]*)/,
  /\bps\b[^|\n]*\|(?:[^|\n]*\|)*? *e?grep (?!-v)(?:-\S+ )*["']?(\w[\w.-]*)/,
  /\bsystemctl(?: -\S+)* (?:is-active|status)(?: -\S+)* (\w[\w-]*)/,
  /\bservice (\w[\w-]*) status/,
];
const LOCALHOST = String.raw`(?:localhost|127\.0\.0\.1)`;
/** The same for a local port. The groups are the URL scheme, if any, and the port. */
const PORT_PATTERNS = [
  new RegExp(String.raw`\bcurl\b[^\n]*?[\s"'](?:(https?)://)?${LOCALHOST}(?::(\d+))?(?![\w:.])`),
  new RegExp(String.raw`\bnc\b[^\n]* ()${LOCALHOST} (\d+)`),
  new RegExp(String.raw`/dev/tcp/()${LOCALHOST}/(\d+)`),
  /\b(?:netstat|ss) [^\n]*?()[:\s"'](\d{2,5})\b/,
];
/** A file whose existence fails a script, for maintenance. */
const FLAG_FILE_PATTERN =
  /\[\[? +-[fe] +(\/[\w./-]+) +\]\]? *(?:&&|;?\s*then)\s*exit +[1-9]|\btest +! +-[fe] +(\/[\w./-]+)/;
/** A command that only tests whether a file exists. */
const REQUIRED_FILE_PATTERN = /^(?:\/\S+\/)?test -[ef] ((?:\/\w[\w.-]*)+)$/;
/** A test for a file in the usual document roots of web servers. */
const PAGE_PATTERN = /\s-[efrs]\s+["']?(\/(?:var\/www|usr\/share\/nginx|srv)(?:\/\w[\w.-]*)+\.(?:html?|php))\b/g;
/** Matches a script that gives up by stopping keepalived. */
const STOPS_KEEPALIVED = /\b(?:killall|pkill|stop)\b[^\n]*\bkeepalived\b|\bkeepalived stop\b/;

/** Reports on the lab's programs and stops them. It starts none, as when a program is beyond repair. */
const SERVICE_MANAGER = `#!/bin/sh
for word; do
  case $word in
    -*) ;;
    is-active | status | stop | start | restart | reload) action=$word ;;
    *) name=\${word%.service} ;;
  esac
done
case $action in
  stop) exec svc stop "$name" ;;
  is-active | status) pidof -q "$name" && echo 'active (running)' ;;
  *) exit 1 ;;
esac
`;

/** Plans a director's stand-ins and reports each. `scripts` has the text of the user's programs, by path. */
export function planStandIns(
  config: DirectorConfig,
  scripts: ReadonlyMap<string, string>,
  notes: ImportNotes,
): StandIns {
  const standIns: StandIns = {
    executables: new Map(),
    processes: new Set(),
    ports: new Set(),
    setup: new Set(),
    switches: new Map(),
  };
  for (const [key, tracker] of config.trackers) {
    const use = config.instances.flatMap(({ tracked }) => tracked).find((item) => getTrackerKey(item) === key);
    const weight = use?.weight ?? tracker.weight;
    const trackerSwitch = addTrackerStandIn(standIns, { ...tracker, weight }, scripts, notes);
    if (trackerSwitch) standIns.switches.set(key, trackerSwitch);
  }
  for (const program of config.programs.filter(({ statement }) => statement.tokens[0] !== 'script'))
    addProgramStandIn(standIns, program, scripts, notes);
  for (const { user, group = user, location } of config.users.filter(({ user, group = user }) =>
    SAFE_NAME.test(user + group),
  )) {
    standIns.setup.add(`getent group ${group} > /dev/null || groupadd ${group}`);
    standIns.setup.add(`getent passwd ${user} > /dev/null || useradd -g ${group} ${user}`);
    notes.replace(location, `the user ${user}, by one that the lab creates if it is missing`);
  }
  if (config.mailServer) {
    const { host, location } = config.mailServer;
    if (SAFE_NAME.test(host) && /[a-z]/i.test(host))
      standIns.setup.add(`getent hosts ${host} > /dev/null || echo 127.0.0.1 ${host} >> /etc/hosts`);
    notes.warn(location, `mail to ${host}: the lab has no mail server`);
  }
  return standIns;
}

/** Returns where a stand-in for a program goes, or undefined if that is no path that the lab can create. */
export function getStandInPath(program: string): string | undefined {
  if (SAFE_NAME.test(program)) return `/usr/local/bin/${program}`;
  return SAFE_PATH.test(program) && !program.includes('/../') ? program : undefined;
}

/** Supplies a missing program that keepalived runs on an event, or as a health check. */
function addProgramStandIn(
  { executables }: StandIns,
  { path, statement: { tokens, location } }: ReferencedProgram,
  scripts: ReadonlyMap<string, string>,
  notes: ImportNotes,
): void {
  const isHealthCheck = tokens[0] === 'misc_path';
  const target = isProgramAvailable(path, scripts) ? undefined : getStandInPath(path);
  if (target === undefined) {
    if (!isHealthCheck)
      notes.warn(location, `the effect of ${tokens[0]}: ${path} runs, but nothing checks what it does`);
    return;
  }
  if (!executables.has(target))
    executables.set(target, isHealthCheck ? '#!/bin/sh\n' : `#!/bin/sh\necho "$0 $*" >> ${NOTIFICATION_LOG}\n`);
  notes.replace(location, `${path}, by a script that ${isHealthCheck ? 'always succeeds' : 'logs its calls'}`);
}

function addTrackerStandIn(
  standIns: StandIns,
  { kind, name, target, weight, location }: TrackerConfig,
  scripts: ReadonlyMap<string, string>,
  notes: ImportNotes,
): TrackerSwitch | undefined {
  const report = (text: string) => notes.replace(location, text);
  if (kind === 'process')
    return SAFE_NAME.test(target) ? switchProgram(addProcess(standIns, target, report)) : undefined;
  if (kind === 'file') {
    if (!SAFE_PATH.test(target)) return undefined;
    standIns.setup.add(`mkdir -p ${dirname(target)} && echo 0 > ${target}`);
    report(`whatever writes ${target}, by the scenario`);
    // The file's value times the weight is added to the priority (keepalived.conf(5), track_file).
    return { fail: `echo ${weight > 0 ? -254 : 254} > ${target}`, recover: `echo 0 > ${target}` };
  }
  const [, file] = REQUIRED_FILE_PATTERN.exec(target) ?? [];
  if (file !== undefined) {
    standIns.setup.add(`mkdir -p ${dirname(file)} && touch ${file}`);
    report(`${file}, by an empty file`);
    return { fail: `rm ${file}`, recover: `touch ${file}` };
  }
  const program = getCommandProgram(target);
  const text = `${target}\n${simplifyScript(scripts.get(program) ?? '')}`;
  const managers = (text.match(/(?<![\w./-])(?:\/[\w/]+\/)?(?:systemctl|service)(?= )/g) ?? []).flatMap(
    (m) => getStandInPath(m) ?? [],
  );
  if (isProgramAvailable(program, scripts) || managers.includes(getStandInPath(program) ?? '')) {
    const trackerSwitch = addScriptTargets(standIns, text, report);
    if (trackerSwitch) for (const path of managers) standIns.executables.set(path, SERVICE_MANAGER);
    if (trackerSwitch && managers[0]) report(`${basename(managers[0])}, by a script that cannot restart a program`);
    if (trackerSwitch || !scripts.has(program)) return trackerSwitch;
  }
  // The script is missing, or it needs something that the lab does not recognize.
  const path = getStandInPath(program);
  if (path === undefined) return undefined;
  const flagFile = `/run/failing-${name.replaceAll(/\W/g, '_')}`;
  standIns.executables.set(path, `${standIns.executables.get(path) ?? '#!/bin/sh\n'}[ ! -e ${flagFile} ] || exit 1\n`);
  report(`${program}, by a script that fails on demand`);
  return { fail: `touch ${flagFile}`, recover: `rm ${flagFile}` };
}

/** Removes the comments of a shell script, and replaces variables that are assigned a literal word. */
function simplifyScript(script: string): string {
  const text = script.replaceAll(/^\s*#.*/gm, '');
  const assignments = [...text.matchAll(/^\s*(\w+)=(["']?)([\w:/.-]+)\2\s*$/gm)];
  const values = new Map(assignments.map(([, name, , value]) => [name, value]));
  return text.replaceAll(/\$\{?(\w+)\}?/g, (use, name: string) => values.get(name) ?? use);
}

/** Supplies the process, the port and the pages that a script tests for. Returns undefined if it tests for nothing known. */
function addScriptTargets(standIns: StandIns, text: string, report: (text: string) => void): TrackerSwitch | undefined {
  const programs = new Set<string>();
  const matches = PROCESS_PATTERNS.flatMap((pattern) => [...text.matchAll(new RegExp(pattern, 'g'))]);
  for (const process of new Set(matches.flatMap(([, name]) => name ?? [])))
    if (process !== 'keepalived') programs.add(addProcess(standIns, process, report));
  const listener = PORT_PATTERNS.map((pattern) => pattern.exec(text)).find((match) => match !== null);
  if (listener) {
    const [, scheme, port = scheme === 'https' ? '443' : '80'] = listener;
    standIns.ports.add(`${port}/${scheme === 'https' ? 'tls' : 'tcp'}`);
    programs.add(WEB_SERVER);
    report(`the program on port ${port}, by ${WEB_SERVER}`);
  }
  if (programs.size === 0) {
    const flagFile = FLAG_FILE_PATTERN.exec(text)
      ?.slice(1)
      .find((path) => path !== undefined);
    return flagFile === undefined ? undefined : { fail: `touch ${flagFile}`, recover: `rm ${flagFile}` };
  }
  for (const [, page = ''] of text.matchAll(PAGE_PATTERN)) {
    standIns.setup.add(`mkdir -p ${dirname(page)} && echo stand-in > ${page}`);
    report(`${page}, by a short text`);
  }
  const { fail, recover } = switchProgram(...programs);
  // keepalived resigns a second before it exits. `svc stop` waits for that, whereas `svc start` would do nothing yet.
  const restart = STOPS_KEEPALIVED.test(text) ? ' && svc stop keepalived && svc start keepalived' : '';
  // The script would otherwise repair the failure by starting the lab's nginx.
  return programs.has(WEB_SERVER) && /(^\s*|bin\/)nginx\b/m.test(text)
    ? {
        fail: `mv /etc/nginx/nginx.conf /etc/nginx/disabled.conf && ${fail}`,
        recover: `mv /etc/nginx/disabled.conf /etc/nginx/nginx.conf && ${recover}${restart}`,
      }
    : { fail, recover: recover + restart };
}

function addProcess({ processes, ports }: StandIns, name: string, report: (text: string) => void): string {
  if (name === WEB_SERVER) ports.add('80/tcp');
  else processes.add(name);
  report(`${name}, by ${name === WEB_SERVER ? "the lab's own nginx" : 'an idle process of that name'}`);
  return name;
}

/** Returns the command of an idle process with a given name. */
export function buildProcessCommand(name: string): string {
  return `ln -sf /usr/bin/sleep /usr/local/sbin/${name} && exec /usr/local/sbin/${name} infinity`;
}

function switchProgram(...names: readonly string[]): TrackerSwitch {
  const toCommand = (action: string) => names.map((name) => `svc ${action} ${name}`).join(' && ');
  return { fail: toCommand('stop'), recover: toCommand('start') };
}
