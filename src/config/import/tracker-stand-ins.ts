// Supplies what tracked scripts, processes and files depend on, and the commands that take it away again.
import { basename, dirname } from 'node:path';
import type { TrackerConfig } from '../keepalived/config-model.ts';
import type { ImportNotes } from '../keepalived/notes.ts';
import {
  explainNeverFailing,
  findScriptDependencies,
  type ScriptDependencies,
  SOCKET_REDIRECTION,
} from '../keepalived/script-dependencies.ts';
import { getCommandProgram, stripShell } from '../keepalived/statements.ts';
import { isProgramAvailable } from './health.ts';
import type { StandInProgram, StandIns, TrackerSwitch } from './input.ts';
import { getStandInPath, PLAIN_COMMAND, SAFE_NAME, SAFE_PATH } from './stand-in-paths.ts';
import { RESTART_KEEPALIVED } from './steps.ts';

export const WEB_SERVER = 'nginx';
const MAX_IDLE_PROCESSES = 8;

/** Reports on the lab's programs and stops them. It starts a program only if it has stopped that program itself. */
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
  stop) pidof -q "$name" && touch "/run/stopped-$name"; exec svc stop "$name" ;;
  start | restart) rm "/run/stopped-$name" 2> /dev/null && exec svc start "$name" ;;
  is-active) pidof -q "$name" && echo active || { echo inactive; exit 3; } ;;
  status) pidof -q "$name" && echo 'Active: active (running)' ;;
  *) exit 1 ;;
esac
`;

/** Runs a command as the current user. */
const SUDO = `#!/bin/sh
while getopts :g:u: option; do :; done
shift $((OPTIND - 1))
exec "$@"
`;

/** Supplies a tracker's target. Returns the ways in which it can be made to fail, which may be none. */
export function addTrackerStandIn(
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
    return [{ ...switchPrograms(addProcesses(standIns, { name: target, count: quorum }, report)), removes: [target] }];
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
    return [{ fail: `rm ${requiredFile}`, recover: `touch ${requiredFile}`, removes: processes }];
  }
  for (const name of processes) {
    const title = dependencies.commandLines.find((line) => line.startsWith(`${name} `));
    addProcesses(standIns, { name, count: 1, title }, report);
  }
  const listeners = addListeners(standIns, dependencies, report);
  if (processes.length + listeners.length === 0)
    return flagFile === undefined ? [] : [{ ...switchFlagFile(flagFile), removes: processes }];
  for (const page of dependencies.pages) {
    standIns.setup.add(`mkdir -p ${dirname(page)} && echo stand-in > ${page}`);
    report(`${page}, by a short text${dependencies.hasAlternatives ? ' that the scenario never removes' : ''}`);
  }
  addSystemCommands(standIns, dependencies, report);
  // The ports may belong to any of the processes, so they close with each.
  const groups = dependencies.hasAlternatives || processes.length === 0 ? [processes] : processes.map((name) => [name]);
  const pages = dependencies.hasAlternatives ? [] : dependencies.pages;
  return [
    ...groups.map((group) => ({
      ...switchScriptPrograms([...new Set([...group, ...listeners])], dependencies),
      removes: listeners.length === 0 ? group : undefined,
      closes: group.length === 0 ? listeners : undefined,
    })),
    ...pages.map((page) => ({
      fail: `mv ${page} ${page}.removed`,
      recover: `mv ${page}.removed ${page}${buildKeepalivedRestart(dependencies)}`,
      removes: [page],
    })),
  ];
}

/** Supplies the `systemctl`, `service`, init scripts and `sudo` that a script calls. */
export function addSystemCommands(
  { executables }: StandIns,
  { serviceManagers, usesSudo }: ScriptDependencies,
  report: (text: string) => void,
): void {
  if (usesSudo) {
    executables.set('/usr/local/bin/sudo', SUDO);
    report('sudo, by a script that permits every command as the same user; your sudoers rules are not tested');
  }
  for (const path of serviceManagers.flatMap((manager) => getStandInPath(manager) ?? [])) {
    executables.set(path, SERVICE_MANAGER);
    report(`${path.startsWith('/etc/') ? path : basename(path)}, by a script that cannot repair a failed program`);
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
    else programs.set(`port-${port}`, { command: `toa stand-in ${port}`, ready: `tcp:${port}` });
    report(`the program on port ${port}, by ${usesNginx ? WEB_SERVER : 'a web server'}`);
    return usesNginx ? WEB_SERVER : `port-${port}`;
  });
}

function buildKeepalivedRestart({ stopsKeepalived }: ScriptDependencies): string {
  return stopsKeepalived ? ` && ${RESTART_KEEPALIVED}` : '';
}

/** Stops and starts programs, and undoes what a script does about their failure. */
function switchScriptPrograms(programs: readonly string[], dependencies: ScriptDependencies): TrackerSwitch {
  const { fail, recover } = switchPrograms(programs);
  const restart = buildKeepalivedRestart(dependencies);
  // The script would otherwise repair the failure by starting the lab's nginx.
  return programs.includes(WEB_SERVER) && dependencies.startsNginx
    ? {
        fail: `mv /etc/nginx/nginx.conf /etc/nginx/disabled.conf && ${fail}`,
        recover: `mv /etc/nginx/disabled.conf /etc/nginx/nginx.conf && ${recover}${restart}`,
      }
    : { fail, recover: recover + restart };
}

/** Supplies `count` processes whose command line begins with `title`, and returns the names of their programs. */
function addProcesses(
  { programs, ports }: StandIns,
  { name, count, title }: { readonly name: string; readonly count: number; readonly title?: string | undefined },
  report: (text: string) => void,
): readonly string[] {
  if (name === WEB_SERVER) {
    ports.add('80/tcp');
    report(`${name}, by the lab's own nginx`);
    return [name];
  }
  const length = Math.min(Math.max(count, 1), MAX_IDLE_PROCESSES);
  const names = Array.from({ length }, (_, i) => (i === 0 ? name : `${name}-${i + 1}`));
  // Another tracker may need the title.
  for (const program of names)
    if (title || !programs.has(program)) programs.set(program, buildIdleProgram(program, name, title));
  const identity = title ? `whose command line is assumed to start with "${title}"` : 'of that name';
  report(`${name}, by ${length === 1 ? 'an idle process' : `${length} idle processes`} ${identity}`);
  return names;
}

/** A daemon runs as the user of its name, if there is one. A `script_user` of that name may then signal it. */
function buildIdleProgram(program: string, name: string, title: string | undefined): StandInProgram {
  const path = `/usr/local/sbin/${name}`;
  const command = title === undefined ? `${path} infinity` : `bash -c 'exec -a "${title}" ${path} infinity'`;
  const ready = `/run/${program}.ready`;
  // A script can find the process only once it has its name, of which the kernel keeps 15 characters (proc_pid_comm(5)).
  const awaitName = `until grep -qxF -e ${name.slice(0, 15)} /proc/$$/comm; do sleep 0.01; done`;
  const start = `ln -sf /usr/bin/sleep ${path} && exec setpriv --reuid=$(id -u ${name} 2> /dev/null || echo 0) ${command}`;
  return { command: `({ ${awaitName}; echo ready > ${ready}; } &); ${start}`, ready };
}

function switchFlagFile(path: string): TrackerSwitch {
  return { fail: `touch ${path}`, recover: `rm ${path}` };
}

function switchPrograms(names: readonly string[]): TrackerSwitch {
  const toCommand = (action: string) => names.map((name) => `svc ${action} ${name}`).join(' && ');
  return { fail: toCommand('stop'), recover: toCommand('start') };
}
