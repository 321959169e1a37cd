// A director runs its configuration unchanged, so the lab supplies what that refers to: programs, processes and users.
import { basename, dirname } from 'node:path';
import type { DirectorConfig, ReferencedProgram, TrackerConfig } from '../keepalived/config-model.ts';
import { TUNNEL_DEVICE } from '../keepalived/device-name.ts';
import type { ImportNotes } from '../keepalived/notes.ts';
import { getTrackerKey } from '../keepalived/read-trackers.ts';
import {
  clearsIpvsTable,
  explainNeverFailing,
  explainUnexecutable,
  findScriptDependencies,
  needsBashAsSh,
  type ScriptDependencies,
  SOCKET_REDIRECTION,
} from '../keepalived/script-dependencies.ts';
import { findLastStatement, findStatements, getCommandProgram, stripShell } from '../keepalived/statements.ts';
import { findRelocatedProgram, isProgramAvailable } from './health.ts';
import type { StandIns, TrackerSwitch } from './input.ts';
import { findLocalServers } from './local-servers.ts';

/** The file to which the stand-ins of notify scripts append their command line, and the mail sink its mail. */
export const NOTIFICATION_LOG = '/tmp/notifications';
/** The stand-in of a health check script fails if its arguments have an address that is in this file. */
export const FAILING_SERVER_FILE = '/run/failing-server';
/** `tr` separates an IPv4 address from an option such as `-h`. */
const HEALTH_CHECK_SCRIPT = `#!/bin/sh
[ ! -e ${FAILING_SERVER_FILE} ] || ! { echo "$*"; echo "$*" | tr -c 0-9. ' '; } | grep -qwFf ${FAILING_SERVER_FILE}
`;
const WEB_SERVER = 'nginx';
const MAX_IDLE_PROCESSES = 8;
/** Restricts what goes into generated commands. */
const SAFE_NAME = /^\w[\w.-]*$/;
const PLAIN_COMMAND = /^[\w ./:=,@-]+$/;
const SAFE_PATH = /^(\/[\w.@+-]+)+$/;

/** Reports on the lab's programs and stops them. It starts none, as when a program is beyond repair. */
const SERVICE_MANAGER = `#!/bin/sh
name=\${0##*/}
for word; do
  case $word in
    -*) ;;
    is-active | status | stop | start | restart | reload) action=$word ;;
    *) name=\${word%.service} ;;
  esac
done
case $action in
  stop) exec svc stop "$name" ;;
  is-active) pidof -q "$name" && echo active || { echo inactive; exit 3; } ;;
  status) pidof -q "$name" && echo 'Active: active (running)' ;;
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
    programs: new Map(),
    ports: new Set(),
    setup: new Set(),
    switches: new Map(),
    unexecutable: new Map(),
    clearsTable: config.programs.some(
      ({ path, statement }) =>
        /^notify(_backup)?$/.test(statement.tokens[0] ?? '') && clearsIpvsTable(scripts.get(path) ?? ''),
    ),
    realServerPorts: new Set(config.services.flatMap(({ realServers }) => realServers.map(({ port }) => String(port)))),
  };
  for (const [key, tracker] of config.trackers) {
    const use = config.instances.flatMap(({ tracked }) => tracked).find((item) => getTrackerKey(item) === key);
    const weight = use?.weight ?? tracker.weight;
    standIns.switches.set(key, addTrackerStandIn(standIns, { ...tracker, weight }, scripts, notes));
  }
  const localServers = findLocalServers(config);
  for (const { server, program } of localServers) {
    const report = (text: string) => notes.replace(server.statement.location, text);
    standIns.ports.add(`${server.port}/tcp`);
    report(
      `the program on port ${server.port}, by ${WEB_SERVER}; this real server is assumed to be the director itself, unless the others forward to it too`,
    );
    addServiceManagers(standIns, findScriptDependencies('', scripts.get(program) ?? ''), report);
  }
  for (const program of config.programs) adaptProgramPath(standIns, program, notes);
  // The scenario tests the effect of tracked scripts, and of the user's notify_down for a local server.
  const isTested = ({ path, statement }: ReferencedProgram) =>
    statement.tokens[0] === 'script' || (scripts.has(path) && localServers.some(({ program }) => program === path));
  for (const program of config.programs.filter((program) => !isTested(program)))
    addProgramStandIn(standIns, program, scripts, notes);
  for (const { user, group = user, location } of config.users.filter(
    ({ user, group = user }) => SAFE_NAME.test(user) && SAFE_NAME.test(group),
  )) {
    standIns.setup.add(`getent group ${group} > /dev/null || groupadd ${group}`);
    standIns.setup.add(`getent passwd ${user} > /dev/null || useradd -g ${group} ${user}`);
    notes.replace(location, `the user ${user}, by one that the lab creates if it is missing`);
  }
  reportDefaultScriptUser(config, notes);
  addShell(standIns, config, scripts, notes);
  addNamespace(standIns, config, notes);
  addTunnelDevice(standIns, config, notes);
  const { host = '' } = config.mailServer ?? {};
  if (SAFE_NAME.test(host) && /[a-z]/i.test(host))
    standIns.setup.add(`getent hosts ${host} > /dev/null || echo 127.0.0.1 ${host} >> /etc/hosts`);
  return standIns;
}

/** images/node/lib/check-keepalived.sh creates this user. Debian's package does not. */
function reportDefaultScriptUser({ tree, programs }: DirectorConfig, notes: ImportNotes): void {
  const globals = findStatements(tree, 'global_defs').flatMap(({ block }) => block ?? []);
  const security = findLastStatement(globals, 'enable_script_security');
  if (!security || programs.length === 0 || findLastStatement(globals, 'script_user')) return;
  notes.replace(
    security.location,
    'the user keepalived_script, by one that the lab creates; if your machine lacks it, keepalived disables the scripts that name no user',
  );
}

/** Gives the director's only network namespace the name under which keepalived enters it (ip-netns(8)). */
function addNamespace({ setup }: StandIns, { tree }: DirectorConfig, notes: ImportNotes): void {
  const statement = findLastStatement(tree, 'net_namespace');
  const name = statement?.tokens[1] ?? '';
  if (!statement || !SAFE_NAME.test(name)) return;
  setup.add(`mkdir -p /run/netns && ln -sfT /proc/self/ns/net /run/netns/${name}`);
  notes.replace(
    statement.location,
    `the network namespace ${name}, by the one that has all of the director's interfaces`,
  );
}

function addShell(
  { setup }: StandIns,
  { programs }: DirectorConfig,
  scripts: ReadonlyMap<string, string>,
  notes: ImportNotes,
): void {
  const program = programs.find(({ path, statement }) =>
    needsBashAsSh(statement.tokens.slice(1).join(' '), scripts.get(path)),
  );
  if (!program) return;
  setup.add('ln -sf bash /usr/bin/sh');
  notes.replace(program.statement.location, "/bin/sh, by bash as on Red Hat; Debian's dash cannot run this script");
}

function addTunnelDevice({ setup }: StandIns, { instances }: DirectorConfig, notes: ImportNotes): void {
  const vip = instances.flatMap(({ vips }) => vips).find(({ dev }) => dev === TUNNEL_DEVICE);
  if (!vip) return;
  setup.add(`ip link set ${TUNNEL_DEVICE} up 2> /dev/null || { modprobe ipip && ip link set ${TUNNEL_DEVICE} up; }`);
  notes.replace(vip.location, `whatever brings ${TUNNEL_DEVICE} up, by the lab`);
  notes.remark(
    vip.location,
    `keepalived sends no gratuitous ARP for a VIP on ${TUNNEL_DEVICE}, so clients keep using the old master after a failover; remove "dev ${TUNNEL_DEVICE}"`,
  );
}

/** Handles a program's path that works on other distributions, but not on Debian. */
function adaptProgramPath(
  { setup }: StandIns,
  { path, statement: { location } }: ReferencedProgram,
  notes: ImportNotes,
): void {
  if (/^\/s?bin\//.test(path))
    notes.remark(
      location,
      `keepalived 2.3.3 does not run ${path} as root where its folder is a symlink, as on Debian; write /usr${path}`,
    );
  const actual = findRelocatedProgram(path);
  if (actual === undefined) return;
  setup.add(`[ -e ${path} ] || { mkdir -p ${dirname(path)} && ln -s ${actual} ${path}; }`);
  notes.replace(location, `${path}, which Debian does not have, by a link to ${actual}`);
}

/** Returns where a stand-in for a program goes, or undefined if that is no path that the lab can create. */
export function getStandInPath(program: string): string | undefined {
  if (SAFE_NAME.test(program)) return `/usr/local/bin/${program}`;
  return SAFE_PATH.test(program) && !program.includes('/../') ? program : undefined;
}

/** Supplies a missing program that keepalived runs on an event, or as a health check. */
function addProgramStandIn(
  { executables, unexecutable }: StandIns,
  { path, statement: { tokens, location } }: ReferencedProgram,
  scripts: ReadonlyMap<string, string>,
  notes: ImportNotes,
): void {
  const isHealthCheck = tokens[0] === 'misc_path';
  const target = isProgramAvailable(path, scripts) ? undefined : getStandInPath(path);
  if (target === undefined) {
    // A shell that is named before the script can run it anyway.
    const script = getCommandProgram(tokens[1] ?? '') === path && SAFE_PATH.test(path) ? scripts.get(path) : undefined;
    const reason = script === undefined ? undefined : explainUnexecutable(script);
    if (reason !== undefined) unexecutable.set(path, { reason, location });
    if (!isHealthCheck) notes.warn(location, `the effect of ${tokens[0]}: nothing checks what ${path} does`);
    return;
  }
  if (!executables.has(target))
    executables.set(target, isHealthCheck ? HEALTH_CHECK_SCRIPT : `#!/bin/sh\necho "$0 $*" >> ${NOTIFICATION_LOG}\n`);
  notes.replace(location, `${path}, by a script that ${isHealthCheck ? 'fails only on demand' : 'logs its calls'}`);
}

function addTrackerStandIn(
  standIns: StandIns,
  tracker: TrackerConfig,
  scripts: ReadonlyMap<string, string>,
  notes: ImportNotes,
): readonly TrackerSwitch[] {
  const { kind, target, weight, quorum, location } = tracker;
  const report = (text: string) => notes.replace(location, text);
  if (kind === 'script') return addScriptStandIn(standIns, tracker, scripts, report);
  if (!(kind === 'process' ? SAFE_NAME : SAFE_PATH).test(target)) return [];
  if (kind === 'process')
    return [{ ...switchPrograms(addProcesses(standIns, target, quorum, report)), processes: [target] }];
  standIns.setup.add(`mkdir -p ${dirname(target)} && echo 0 > ${target}`);
  report(`whatever writes ${target}, by the scenario`);
  // The file's value times the weight is added to the priority (keepalived.conf(5), track_file).
  return [{ fail: `echo ${weight > 0 ? -254 : 254} > ${target}`, recover: `echo 0 > ${target}` }];
}

/** Supplies what a tracked script tests for. If that is unknown, or the script is missing, replaces the script. */
function addScriptStandIn(
  standIns: StandIns,
  { name, target: command }: TrackerConfig,
  scripts: ReadonlyMap<string, string>,
  report: (text: string) => void,
): readonly TrackerSwitch[] {
  const target = stripShell(command);
  const program = getCommandProgram(target);
  const script = scripts.get(program);
  const dependencies = findScriptDependencies(target, script ?? '');
  const canRun =
    isProgramAvailable(program, scripts) ||
    dependencies.serviceManagers.includes(program) ||
    (SOCKET_REDIRECTION.test(command) && dependencies.listeners.length > 0);
  const needsUserProgram = script !== undefined && dependencies.readsResponse;
  const switches = canRun && !needsUserProgram ? addDependencies(standIns, dependencies, report) : [];
  const shebang = target === command ? '' : '#!/bin/sh\n';
  const defect = script === undefined ? undefined : explainNeverFailing(shebang + script);
  if (switches.length > 0) return switches.map((commands) => ({ ...commands, defect }));
  if (defect !== undefined) return [{ fail: 'true', recover: 'true', defect }];
  const flagFile = `/run/failing-${name.replaceAll(/\W/g, '_')}`;
  // Several trackers may run one program, each with its own arguments.
  const args = PLAIN_COMMAND.test(target) ? target.trim().split(/\s+/).slice(1).join(' ') : undefined;
  const unlessOtherArgs = args === undefined ? '' : `[ "$*" != "${args}" ] || `;
  if (canRun && script === undefined) {
    // keepalived runs no shell, so a command with shell syntax may be the defect that the lab has to show.
    if (!dependencies.isNetworkClient || args === undefined) return [];
    addWrapper(standIns, `/usr/bin/${basename(program)}`, `${unlessOtherArgs}exec test ! -e ${flagFile}`);
    report(`the host that ${basename(program)} contacts, by a script that fails on demand`);
    return [switchFlagFile(flagFile)];
  }
  const path = getStandInPath(program);
  if (path === undefined) return [];
  const start = standIns.executables.get(path) ?? '#!/bin/sh\n';
  standIns.executables.set(path, `${start}${unlessOtherArgs}[ ! -e ${flagFile} ] || exit 1\n`);
  report(`${program}, by a script that fails on demand`);
  return [switchFlagFile(flagFile)];
}

/** Makes a program of the node image run a line of shell code first. */
function addWrapper({ setup }: StandIns, file: string, line: string): void {
  setup.add(`[ -e ${file}.real ] || mv ${file} ${file}.real`);
  setup.add(`printf '#!/bin/sh\\nexec ${file}.real "$@"\\n' > ${file} && chmod 755 ${file}`);
  setup.add(`sed -i '1a ${line}' ${file}`);
}

/** Supplies the dependencies of a script. Returns a switch for each one that the lab can take away on its own. */
function addDependencies(
  standIns: StandIns,
  dependencies: ScriptDependencies,
  report: (text: string) => void,
): readonly TrackerSwitch[] {
  const { processes, requiredFile, flagFile } = dependencies;
  if (requiredFile !== undefined) {
    standIns.setup.add(`mkdir -p ${dirname(requiredFile)} && touch ${requiredFile}`);
    report(`${requiredFile}, by an empty file`);
    return [{ fail: `rm ${requiredFile}`, recover: `touch ${requiredFile}`, processes }];
  }
  for (const name of processes) addProcesses(standIns, name, 1, report);
  const listeners = addListeners(standIns, dependencies, report);
  if (processes.length + listeners.length === 0)
    return flagFile === undefined ? [] : [{ ...switchFlagFile(flagFile), processes }];
  for (const page of dependencies.pages) {
    standIns.setup.add(`mkdir -p ${dirname(page)} && echo stand-in > ${page}`);
    report(`${page}, by a short text`);
  }
  addServiceManagers(standIns, dependencies, report);
  // The ports may belong to any of the processes, so they close with each.
  const groups = dependencies.hasAlternatives || processes.length === 0 ? [processes] : processes.map((name) => [name]);
  return groups.map((group) => ({
    ...switchScriptPrograms([...new Set([...group, ...listeners])], dependencies),
    processes: listeners.length === 0 ? group : undefined,
  }));
}

function addServiceManagers(
  { executables }: StandIns,
  { serviceManagers }: ScriptDependencies,
  report: (text: string) => void,
): void {
  for (const path of serviceManagers.flatMap((manager) => getStandInPath(manager) ?? [])) {
    executables.set(path, SERVICE_MANAGER);
    report(`${path.startsWith('/etc/') ? path : basename(path)}, by a script that can stop but not start a program`);
  }
}

/** Opens the ports that a script tests, and returns the names of their programs. */
function addListeners(
  { ports, programs, realServerPorts }: StandIns,
  { listeners, processes, startsNginx }: ScriptDependencies,
  report: (text: string) => void,
): readonly string[] {
  return listeners.map(({ port, usesTls }) => {
    // A port gets its own program if possible, so that closing it does not fail other trackers too.
    const usesNginx =
      usesTls || port === '80' || realServerPorts.has(port) || startsNginx || processes.includes(WEB_SERVER);
    if (usesNginx) ports.add(`${port}/${usesTls ? 'tls' : 'tcp'}`);
    else programs.set(`port-${port}`, `toa stand-in ${port}`);
    report(`the program on port ${port}, by ${usesNginx ? WEB_SERVER : 'a web server'}`);
    return usesNginx ? WEB_SERVER : `port-${port}`;
  });
}

/** Stops and starts programs, and undoes what a script does about their failure. */
function switchScriptPrograms(programs: readonly string[], dependencies: ScriptDependencies): TrackerSwitch {
  const { fail, recover } = switchPrograms(programs);
  // keepalived resigns a second before it exits. `svc stop` waits for that, whereas `svc start` would do nothing yet.
  const restart = dependencies.stopsKeepalived ? ' && svc stop keepalived && svc start keepalived' : '';
  // The script would otherwise repair the failure by starting the lab's nginx.
  return programs.includes(WEB_SERVER) && dependencies.startsNginx
    ? {
        fail: `mv /etc/nginx/nginx.conf /etc/nginx/disabled.conf && ${fail}`,
        recover: `mv /etc/nginx/disabled.conf /etc/nginx/nginx.conf && ${recover}${restart}`,
      }
    : { fail, recover: recover + restart };
}

/** Supplies `count` processes of a name, and returns the names of their programs. */
function addProcesses(
  { programs, ports }: StandIns,
  name: string,
  count: number,
  report: (text: string) => void,
): readonly string[] {
  if (name === WEB_SERVER) {
    ports.add('80/tcp');
    report(`${name}, by the lab's own nginx`);
    return [name];
  }
  const length = Math.min(Math.max(count, 1), MAX_IDLE_PROCESSES);
  const names = Array.from({ length }, (_, i) => (i === 0 ? name : `${name}-${i + 1}`));
  for (const program of names) programs.set(program, buildIdleCommand(name));
  report(`${name}, by ${length === 1 ? 'an idle process' : `${length} idle processes`} of that name`);
  return names;
}

/** A daemon runs as the user of its name, if there is one. A `script_user` of that name may then signal it. */
function buildIdleCommand(name: string): string {
  const path = `/usr/local/sbin/${name}`;
  return `ln -sf /usr/bin/sleep ${path} && exec setpriv --reuid=$(id -u ${name} 2> /dev/null || echo 0) ${path} infinity`;
}

function switchFlagFile(path: string): TrackerSwitch {
  return { fail: `touch ${path}`, recover: `rm ${path}` };
}

function switchPrograms(names: readonly string[]): TrackerSwitch {
  const toCommand = (action: string) => names.map((name) => `svc ${action} ${name}`).join(' && ');
  return { fail: toCommand('stop'), recover: toCommand('start') };
}
