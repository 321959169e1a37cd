import { getNode, getNodeVrrpInstances, getVrrpMember } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import { VRRP_OWNER_PRIORITY } from '../../../core/model/vrrp.ts';
import { listKeepalivedScripts } from '../../../nodes/keepalived/scripts.ts';
import { getTrackerKey } from '../../keepalived/read-trackers.ts';
import { getCommandProgram, stripShell } from '../../keepalived/statements.ts';
import { type LintFinding, type LintLocation, type LintRule, locateKey } from '../rule.ts';
import { getUpstreamDirectors } from '../upstream-keepalived.ts';

/** A tracked command, or with `isProcess` the name of a process that keepalived watches itself. */
interface TrackedTarget {
  readonly target: string;
  readonly isProcess: boolean;
  readonly location: LintLocation;
}

/** Returns the text of the file that a command runs, or an empty string if the lab does not supply it. */
function readScript({ files }: LabNode, command: string): string {
  return Buffer.from(files[getCommandProgram(stripShell(command))]?.base64 ?? '', 'base64').toString();
}

/** Matches a test for a process, whose name is the group. A lint rule cannot run the script. */
const PROCESS_TEST =
  /^[^#\n]*?\b(?:killall -(?:s )?0|pkill -0|pidof|pgrep|ps -C|is-active|ps [^|\n]*\| *e?grep)(?: -\S+)* ["']?(?!keepalived)(\w[\w.-]*)/m;

/** Returns the processes whose existence a tracker tests, and whether it also sends a request. */
function analyzeTracker(node: LabNode, { target, isProcess }: TrackedTarget) {
  if (isProcess) return { processes: [target], sendsRequest: false };
  const code = `${target}\n${readScript(node, target)}`;
  const sendsRequest =
    /\b(?:curl|wget|nc|socat|mysql|mysqladmin|redis-cli|psql|pg_isready|dig|nslookup)\b|\/dev\/tcp\//.test(code);
  return { processes: PROCESS_TEST.exec(code)?.slice(1) ?? [], sendsRequest };
}

function findProcessTrackers(node: LabNode, tracked: readonly TrackedTarget[]): readonly LintFinding[] {
  const trackers = tracked.map((tracker) => ({ ...tracker, ...analyzeTracker(node, tracker) }));
  if (trackers.some((tracker) => tracker.sendsRequest)) return [];
  return trackers.flatMap(({ processes: [name], location }) =>
    name === undefined
      ? []
      : { location, message: `this only tests that ${name} exists: the VIP stays if it stops responding` },
  );
}

export const processTrackerRule: LintRule = {
  id: 'process-tracker',
  title: 'a tracker that only tests whether a process exists',
  reason:
    '`killall -0`, `pidof`, `pgrep` and vrrp_track_process succeed as long as the process exists. HAProxy 3.0.11 still exists during a soft stop, when it refuses connections, and while its worker is suspended. *Evidence:* in lab haproxy-keepalived, such a VIP stays on a director that does not respond.',
  fix: 'Track a request with a timeout, such as `curl -fsS -m 1 http://127.0.0.1/`.',
  find: ({ lab, configs }) => [
    ...lab.vrrp.flatMap(({ name, members, track }) => {
      const tracked = track.flatMap((t, i) =>
        'script' in t
          ? { target: t.script, isProcess: false, location: locateKey('vrrp', name, 'track', i, 'script') }
          : [],
      );
      return members.flatMap(({ node }) => (configs.has(node) ? [] : findProcessTrackers(getNode(lab, node), tracked)));
    }),
    ...[...configs].flatMap(([node, { instances, trackers }]) =>
      instances.flatMap((instance) => {
        const tracked = instance.tracked
          .flatMap((item) => trackers.get(getTrackerKey(item)) ?? [])
          .filter(({ kind }) => kind !== 'file')
          .map(({ kind, target, location }) => ({
            target,
            isProcess: kind === 'process',
            location: { configLine: location },
          }));
        return findProcessTrackers(getNode(lab, node), tracked);
      }),
    ),
  ],
};

export const scriptTimeoutRule: LintRule = {
  id: 'script-timeout',
  title: 'a tracked script that sleeps until it is killed',
  reason:
    'keepalived kills a script that runs for longer than its `timeout`, which defaults to its `interval`, and counts that as a failure. A script that restarts a program, sleeps and then stops keepalived never reaches its last step. Only its weight can then move the VIP. *Evidence:* with keepalived 2.3.3 and `interval 2`, the line after `sleep 2` never runs.',
  fix: 'Set `interval` and `timeout` above the longest run of the script.',
  find: ({ lab, configs }) =>
    [...configs].flatMap(([node, { trackers }]) =>
      [...trackers.values()].flatMap(({ kind, name, target, intervalMs, timeoutMs, location }) => {
        const limitMs = timeoutMs || intervalMs;
        const script = kind === 'script' ? readScript(getNode(lab, node), target) : '';
        const sleep = [...script.matchAll(/^[ \t]*sleep (\d+)s?\b/gm)].find(([, s]) => Number(s) * 1000 >= limitMs);
        if (!sleep) return [];
        const message = `script "${name}" on ${node} sleeps for ${sleep[1]} s, but keepalived kills it after ${limitMs / 1000} s: the commands after the sleep never run`;
        return { location: { configLine: location }, message };
      }),
    ),
};

export const ownerStartupDelayRule: LintRule = {
  id: 'owner-startup-delay',
  title: 'a startup delay that the address owner skips',
  reason:
    'In keepalived 2.3.3, an instance with priority 255 that tracks a script becomes master as soon as the script succeeds, without waiting for vrrp_startup_delay (`startup`). Version 2.4.3 waits.',
  fix: 'Use a priority of 254 or less, or upgrade keepalived.',
  find: ({ lab, configs }) =>
    getUpstreamDirectors(lab).flatMap((node) => {
      const describe = (name: string) =>
        `${node.name} has priority 255 in ${name} and tracks a script, so keepalived 2.3.3 skips the startup delay`;
      const custom = configs.get(node.name)?.instances;
      if (custom)
        return custom
          .filter((i) => i.priority === VRRP_OWNER_PRIORITY && i.startupDelayMs > 0)
          .filter((i) => i.tracked.some(({ kind }) => kind === 'script'))
          .map((i): LintFinding => ({ location: { configLine: i.location }, message: describe(i.name) }));
      const instances = getNodeVrrpInstances(lab, node);
      // The longest delay applies to all instances of a director.
      if (instances.every((v) => v.startupDelayMs === 0)) return [];
      return instances
        .filter((v) => getVrrpMember(v, node.name).priority === VRRP_OWNER_PRIORITY)
        .filter((v) => v.track.some((t) => 'script' in t))
        .map((v) => ({ location: locateKey('vrrp', v.name, 'priorities', node.name), message: describe(v.name) }));
    }),
};

export const scriptLibraryPathRule: LintRule = {
  id: 'script-library-path',
  title: 'scripts that inherit LD_LIBRARY_PATH from keepalived',
  reason:
    'keepalived 2.3.3 passes LD_LIBRARY_PATH on to its scripts, but 2.4.3 removes it and keeps PATH (core/notify.c). A script that needs those libraries starts to fail after an upgrade.',
  fix: 'Set LD_LIBRARY_PATH in the script itself.',
  find: ({ lab, configs }) =>
    getUpstreamDirectors(lab)
      .filter(({ environment = [] }) => environment.some((variable) => variable.startsWith('LD_LIBRARY_PATH=')))
      .filter((node) => {
        const scripts =
          configs.get(node.name)?.programs ?? listKeepalivedScripts(lab, node, { services: lab.services, snat: [] });
        return scripts.length > 0;
      })
      .map(({ name }) => ({
        location: locateKey('nodes', name, 'environment', 'LD_LIBRARY_PATH'),
        message: `keepalived 2.4.3 does not pass LD_LIBRARY_PATH on to the scripts of ${name}`,
      })),
};
