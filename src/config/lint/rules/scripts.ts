// Rules about the programs that keepalived runs.

import { getNode } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import { readFileText } from '../../../nodes/base/node-config.ts';
import { listKeepalivedScripts } from '../../../nodes/keepalived/scripts.ts';
import type { ConfigStatement } from '../../keepalived/config-model.ts';
import { getTrackerKey } from '../../keepalived/read-vrrp.ts';
import { explainUnexecutable } from '../../keepalived/script-format.ts';
import { findStatements, getCommandProgram, readStringArg, stripShell } from '../../keepalived/statements.ts';
import {
  getUpstreamConfigs,
  getUpstreamDirectors,
  type LintFinding,
  type LintLocation,
  type LintRule,
  locateKey,
  reportAt,
} from '../rule.ts';

/** A pipe, list or redirection outside single quotes. */
const SHELL_OPERATOR = /\|\|?|&&|;|\s\d?[<>]/;

const scriptWithoutShellRule: LintRule = {
  title: 'shell syntax in a tracked script or a MISC_CHECK',
  reason:
    'keepalived runs the first word of a script with the other words as its arguments, without a shell. In `netstat -ltn | grep :5432`, grep never runs and only the exit code of netstat counts, so the check may never fail. *Evidence:* with keepalived 2.3.3, that script succeeds while nothing listens on the port.',
  fix: 'Move the command to a script file, or write `script "/usr/bin/sh -c \'COMMAND\'"`.',
  find: ({ configs }) =>
    [...configs].flatMap(([node, { trackers, programs }]) => {
      const scripts = [
        ...[...trackers.values()].flatMap(({ kind, name, target, location }) =>
          kind === 'script' ? { subject: `script "${name}"`, target, location } : [],
        ),
        ...programs.flatMap(({ statement: { tokens, location } }) =>
          tokens[0] === 'misc_path' ? { subject: 'misc_path', target: tokens.slice(1).join(' '), location } : [],
        ),
      ];
      return scripts.flatMap(({ subject, target, location }) => {
        const [operator] = SHELL_OPERATOR.exec(target.replaceAll(/'[^']*'|"[^"]*"/g, '')) ?? [];
        // keepalived falls back to a shell if the first word is not a program.
        if (operator === undefined || !/^[\w/.-]+\s/.test(target)) return [];
        const message = `${subject} on ${node} runs without a shell, so "${operator.trim()}" and what follows are only arguments: the result may be wrong`;
        return reportAt(location, message);
      });
    }),
};

/** A tracked command, or with `isProcess` the name of a process that keepalived watches itself. */
interface TrackedTarget {
  readonly target: string;
  readonly isProcess: boolean;
  readonly location: LintLocation;
}

/** Returns the text of the file that a command runs, or an empty string if the lab does not supply it. */
function readScript({ files }: LabNode, command: string): string {
  return readFileText(files[getCommandProgram(stripShell(command))]);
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

const processTrackerRule: LintRule = {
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

const scriptTimeoutRule: LintRule = {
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
        return reportAt(location, message);
      }),
    ),
};

const scriptLibraryPathRule: LintRule = {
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

const scriptDefinedLateRule: LintRule = {
  title: 'a script that is defined below the instance that tracks it',
  reason:
    'keepalived 2.3.3 looks a script up when it reads track_script (alloc_track_script in vrrp_track.c). If the vrrp_script comes later, it logs one line and runs the instance without it.',
  fix: 'Move the vrrp_script above the instances and sync groups that track it.',
  find: (subject) =>
    getUpstreamConfigs(subject).flatMap(({ tree }) =>
      tree.flatMap(({ block = [] }, index) => {
        const defines = (statements: readonly ConfigStatement[], name: string | undefined) =>
          statements.some((statement) => readStringArg([statement], 'vrrp_script') === name);
        return findStatements(block, 'track_script')
          .flatMap((tracked) => tracked.block ?? [])
          .filter(({ tokens: [name] }) => !defines(tree.slice(0, index), name) && defines(tree.slice(index), name))
          .map((item) =>
            reportAt(item.location, `script "${item.tokens[0]}" is defined further down, so it is not tracked`),
          );
      }),
    ),
};

const scriptFormatRule: LintRule = {
  title: 'a script with Windows line endings or without a #! line',
  reason:
    'The kernel executes a script only if it starts with `#!` and the path of an interpreter, and it takes a carriage return for part of that path (execve(2)). keepalived 2.3.3 counts a script that it cannot execute as successful, so the check never fails. If a shell is named before the script, the carriage return becomes part of the last word of each line.',
  fix: "Start the file with `#!/bin/sh`, and convert its line endings: `sed -i 's/\\r$//' FILE`.",
  find: ({ lab, configs }) =>
    [...configs].flatMap(([node, { programs }]) =>
      programs.flatMap(({ path, statement: { tokens } }) => {
        const file = getNode(lab, node).files[path];
        if (!file || file.external) return [];
        const [script, start] = [readFileText(file), { file: file.path, line: 1 }];
        if (getCommandProgram(tokens.slice(1).join(' ')) !== path)
          return /^.*\r\n/.test(script)
            ? reportAt(start, `the shell misreads ${path}: it has Windows line endings`)
            : [];
        const defect = explainUnexecutable(script);
        return defect ? reportAt(start, `keepalived cannot execute ${path}: ${defect}`) : [];
      }),
    ),
};

export const scriptRules = {
  'script-without-shell': scriptWithoutShellRule,
  'process-tracker': processTrackerRule,
  'script-timeout': scriptTimeoutRule,
  'script-library-path': scriptLibraryPathRule,
  'script-defined-late': scriptDefinedLateRule,
  'script-format': scriptFormatRule,
};
