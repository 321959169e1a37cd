// A director runs its configuration unchanged, so the lab supplies what that refers to: programs, processes and users.
import { dirname } from 'node:path';
import type { DirectorConfig, ReferencedProgram } from '../keepalived/config-model.ts';
import { TUNNEL_DEVICE } from '../keepalived/device-name.ts';
import type { ImportNotes } from '../keepalived/notes.ts';
import { getTrackerKey } from '../keepalived/read-trackers.ts';
import { explainUnexecutable, findScriptDependencies, needsBashAsSh } from '../keepalived/script-dependencies.ts';
import { findLastStatement, findStatements, getCommandProgram } from '../keepalived/statements.ts';
import { findRelocatedProgram, isProgramAvailable } from './health.ts';
import type { StandIns } from './input.ts';
import { findLocalServers } from './local-servers.ts';
import { getStandInPath, SAFE_NAME, SAFE_PATH } from './stand-in-paths.ts';
import { addSystemCommands, addTrackerStandIn, WEB_SERVER } from './tracker-stand-ins.ts';

/** The file to which the stand-ins of notify scripts append their command line, and the mail sink its mail. */
export const NOTIFICATION_LOG = '/tmp/notifications';
/** The stand-in of a health check script fails if its arguments have an address that is in this file. */
export const FAILING_SERVER_FILE = '/run/failing-server';
/** `tr` separates an IPv4 address from an option such as `-h`. */
const HEALTH_CHECK_SCRIPT = `#!/bin/sh
[ ! -e ${FAILING_SERVER_FILE} ] || ! { echo "$*"; echo "$*" | tr -c 0-9. ' '; } | grep -qwFf ${FAILING_SERVER_FILE}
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
    realServerPorts: new Set(config.services.flatMap(({ realServers }) => realServers.map(({ port }) => String(port)))),
  };
  for (const [key, tracker] of config.trackers) {
    const use = config.instances.flatMap(({ tracked }) => tracked).find((item) => getTrackerKey(item) === key);
    const weight = use?.weight ?? tracker.weight;
    standIns.switches.set(key, addTrackerStandIn(standIns, { ...tracker, weight }, scripts, notes));
  }
  const localServers = findLocalServers(config);
  for (const { server, command, program } of localServers) {
    const report = (text: string) => notes.replace(server.statement.location, text);
    standIns.ports.add(`${server.port}/tcp`);
    report(
      `the program on port ${server.port}, by ${WEB_SERVER}; this real server is assumed to be the director itself, unless the others forward to it too`,
    );
    addSystemCommands(standIns, findScriptDependencies(command, scripts.get(program) ?? ''), report);
  }
  for (const program of config.programs) adaptProgramPath(standIns, program, notes);
  for (const program of config.programs.filter(({ statement }) => statement.tokens[0] !== 'script')) {
    const { path, statement } = program;
    const [keyword] = statement.tokens;
    const isTested =
      keyword === 'misc_path' || (keyword === 'notify_down' && localServers.some((local) => local.program === path));
    if (!addProgramStandIn(standIns, program, scripts, notes) && !isTested)
      notes.warn(statement.location, `the effect of ${keyword}: nothing checks what ${path} does`);
  }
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

/** Supplies a missing program that keepalived runs on an event, or as a health check. Returns whether it did. */
function addProgramStandIn(
  { executables, unexecutable }: StandIns,
  { path, statement: { tokens, location } }: ReferencedProgram,
  scripts: ReadonlyMap<string, string>,
  notes: ImportNotes,
): boolean {
  const isHealthCheck = tokens[0] === 'misc_path';
  const target = isProgramAvailable(path, scripts) ? undefined : getStandInPath(path);
  if (target === undefined) {
    // A shell that is named before the script can run it anyway.
    const script = getCommandProgram(tokens[1] ?? '') === path && SAFE_PATH.test(path) ? scripts.get(path) : undefined;
    const reason = script === undefined ? undefined : explainUnexecutable(script);
    if (reason !== undefined) unexecutable.set(path, { reason, location });
    return false;
  }
  const standIn = isHealthCheck ? HEALTH_CHECK_SCRIPT : `#!/bin/sh\necho "$0 $*" >> ${NOTIFICATION_LOG}\n`;
  // The program may already have a stand-in for another purpose, as `systemctl` does.
  if ((executables.get(target) ?? standIn) !== standIn) return false;
  executables.set(target, standIn);
  notes.replace(location, `${path}, by a script that ${isHealthCheck ? 'fails only on demand' : 'logs its calls'}`);
  return true;
}
