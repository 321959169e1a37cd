// Rules about the programs that keepalived runs.

import { getNode } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import { stripShellComments } from '../../../core/util/shell.ts';
import { readFileText } from '../../../nodes/base/node-config.ts';
import { getCommandProgram, getScriptPath, listChildren, readStringArg } from '../../../programs/common/statements.ts';
import { listKeepalivedScripts } from '../../../programs/keepalived/conf.ts';
import { getTrackerKey } from '../../../programs/keepalived/read-vrrp.ts';
import { explainUnexecutable } from '../../../programs/keepalived/script-format.ts';
import type { YamlPath } from '../../source.ts';
import type { LintLocation, LintRules } from '../rule.ts';

/** A pipe, list or redirection outside single quotes. */
const SHELL_OPERATOR = /\|\|?|&&|;|\s\d?[<>]/;

/** Matches a test for a process, whose name is the group. A lint rule cannot run the script. */
const PROCESS_TEST =
  /^[^#\n]*?\b(?:killall -(?:s )?0|pkill -0|pidof|pgrep|ps -C|is-active|ps [^|\n]*\| *e?grep)(?: -\S+)* ["']?(?!keepalived)(\w[\w.-]*)/m;

const REQUEST = /\b(?:curl|wget|nc|socat|mysql|mysqladmin|redis-cli|psql|pg_isready|dig|nslookup)\b|\/dev\/tcp\//;

/** Matches a command that stops a program, whose name is one of the groups. */
const STOP =
  /\b(?:systemctl stop|(?:killall|pkill)(?: -(?:9|15|TERM|KILL|x))*) (\w[\w-]*)|\b(?:service |init\.d\/)([\w-]+) stop\b|\b(nginx) -s (?:stop|quit)/g;
const START = /\s(?:re)?start\b/;

export const scriptRules = {
  'script-without-shell': {
    title: 'shell syntax in a tracked script or a MISC_CHECK',
    reason:
      'keepalived runs the first word of a script with the other words as its arguments, without a shell. In `netstat -ltn | grep :5432`, grep never runs and only the exit code of netstat counts, so the check may never fail.',
    fix: 'Move the command to a script file, or write `script "/usr/bin/sh -c \'COMMAND\'"`.',
    *checkConfig({ node, trackers, programs }) {
      const scripts = [...trackers.values()].filter(({ kind }) => kind === 'script');
      const commands = scripts.map(({ name, target, location }) => ({ subject: `script "${name}"`, target, location }));
      for (const { tokens, location } of programs.map(({ statement }) => statement))
        if (tokens[0] === 'misc_path')
          commands.push({ subject: 'misc_path', target: tokens.slice(1).join(' '), location });
      // keepalived falls back to a shell if the first word is not a program.
      for (const { subject, target, location } of commands.filter((command) => /^[\w/.-]+\s/.test(command.target))) {
        const operator = SHELL_OPERATOR.exec(target.replaceAll(/'[^']*'|"[^"]*"/g, ''))?.[0].trim();
        const message = `${subject} on ${node.name} runs without a shell, so "${operator}" and what follows are only arguments: the result may be wrong`;
        if (operator) yield { at: location, message };
      }
    },
  },
  'process-tracker': {
    title: 'a tracker that only tests whether a process exists',
    reason:
      '`killall -0`, `pidof`, `pgrep` and vrrp_track_process succeed as long as the process exists. HAProxy 3.0.11 still exists during a soft stop, when it refuses connections, and while its worker is suspended.',
    fix: 'Track a request with a timeout, such as `curl -fsS -m 1 http://127.0.0.1/`.',
    *checkInstance({ vrrp: { members, track } }, { lab, configs }) {
      const scripts = track.flatMap((t, i) =>
        'script' in t ? { kind: 'script', target: t.script, location: ['track', i, 'script'] } : [],
      );
      for (const { node } of members) if (!configs.has(node)) yield* findProcessTrackers(getNode(lab, node), scripts);
    },
    *checkConfig({ node, instances, trackers }) {
      for (const { tracked } of instances) {
        const own = tracked.flatMap((item) => trackers.get(getTrackerKey(item)) ?? []);
        yield* findProcessTrackers(node, own);
      }
    },
  },
  'notify-stops-tracked': {
    title: 'a notify script that stops a tracked program',
    reason:
      'keepalived runs its trackers on backups too. If a backup stops the tracked program, its tracker fails. With a weight, it loses as much priority as a failed master and never outranks it. Without one, it stays in the FAULT state (acassen/keepalived issue 2485).',
    fix: 'Keep the program running on backups. If it binds the VIP, set net.ipv4.ip_nonlocal_bind to 1.',
    *checkConfig({ node, instances, trackers, programs }) {
      for (const { name, sync, tracked } of instances) {
        const checks = tracked
          .flatMap((item) => trackers.get(getTrackerKey(item)) ?? [])
          .flatMap(({ kind, target }) => (kind === 'file' ? [] : readCode(node, target)));
        const owners = [`vrrp_instance ${name}`, `vrrp_sync_group ${sync}`];
        const hooks = programs.filter(({ owner }) => owners.includes(owner));
        for (const { tokens, location: at } of hooks.map(({ statement }) => statement)) {
          const stopped = listStoppedOnBackup(node, tokens);
          const program = stopped.find((one) => checks.some((code) => needsProgram(code, one)));
          const message = `${tokens[0]} stops ${program}, which ${name} tracks: the tracker fails on a backup too, so it never outranks a master whose ${program} has failed`;
          if (program) yield { at, message };
        }
      }
    },
  },
  'script-timeout': {
    title: 'a tracked script that sleeps until it is killed',
    reason:
      'keepalived kills a script that runs for longer than its `timeout`, which defaults to its `interval`, and counts that as a failure. A script that restarts a program, sleeps and then stops keepalived never reaches its last step. Only its weight can then move the VIP.',
    fix: 'Set `interval` and `timeout` above the longest run of the script.',
    *checkConfig({ node, trackers }) {
      for (const { kind, name, target, intervalMs, timeoutMs, location } of trackers.values()) {
        const limitMs = timeoutMs || intervalMs;
        const script = kind === 'script' ? readScript(node, target) : '';
        const sleep = [...script.matchAll(/^[ \t]*sleep (\d+)s?\b/gm)].find(([, s]) => Number(s) * 1000 >= limitMs);
        const message = `script "${name}" on ${node.name} sleeps for ${sleep?.[1]} s, but keepalived kills it after ${limitMs / 1000} s: the commands after the sleep never run`;
        if (sleep) yield { at: location, message };
      }
    },
  },
  'script-library-path': {
    title: 'scripts that inherit LD_LIBRARY_PATH from keepalived',
    reason:
      'keepalived 2.3.3 passes LD_LIBRARY_PATH on to its scripts, but 2.4.3 removes it and keeps PATH (core/notify.c). A script that needs those libraries starts to fail after an upgrade.',
    fix: 'Set LD_LIBRARY_PATH in the script itself.',
    isUpstreamOnly: true,
    *checkNode(node, { lab, configs }) {
      if (!node.environment?.some((variable) => variable.startsWith('LD_LIBRARY_PATH='))) return;
      const { services } = lab;
      const scripts = configs.get(node.name)?.programs ?? listKeepalivedScripts(lab, node, { services, snat: [] });
      const message = `keepalived 2.4.3 does not pass LD_LIBRARY_PATH on to the scripts of ${node.name}`;
      if (scripts.length > 0) yield { at: ['environment', 'LD_LIBRARY_PATH'], message };
    },
  },
  'script-defined-late': {
    title: 'a script that is defined below the instance that tracks it',
    reason:
      'keepalived 2.3.3 looks a script up when it reads track_script (alloc_track_script in vrrp_track.c). If the vrrp_script comes later, it logs one line and runs the instance without it.',
    fix: 'Move the vrrp_script above the instances and sync groups that track it.',
    isUpstreamOnly: true,
    *checkConfig({ tree }) {
      for (const [index, { block = [] }] of tree.entries())
        for (const { tokens, location } of listChildren(block, 'track_script'))
          if (tree.findIndex((statement) => readStringArg([statement], 'vrrp_script') === tokens[0]) >= index)
            yield { at: location, message: `script "${tokens[0]}" is defined further down, so it is not tracked` };
    },
  },
  'script-format': {
    title: 'a script with Windows line endings or without a #! line',
    reason:
      'The kernel executes a script only if it starts with `#!` and the path of an interpreter, and it takes a carriage return for part of that path (execve(2)). keepalived 2.3.3 counts a script that it cannot execute as successful, so the check never fails. If a shell is named before the script, the carriage return becomes part of the last word of each line.',
    fix: "Start the file with `#!/bin/sh`, and convert its line endings: `sed -i 's/\\r$//' FILE`.",
    *checkConfig({ node, programs }) {
      for (const { path, statement } of programs) {
        const file = node.files[path];
        if (!file || file.external) continue;
        const [script, at] = [readFileText(file), { file: file.path, line: 1 }];
        const usesShell = getCommandProgram(statement.tokens.slice(1).join(' ')) !== path;
        const defect = !usesShell && explainUnexecutable(script);
        if (defect) yield { at, message: `keepalived cannot execute ${path}: ${defect}` };
        if (usesShell && /^.*\r\n/.test(script))
          yield { at, message: `the shell misreads ${path}: it has Windows line endings` };
      }
    },
  },
} satisfies LintRules;

/** Returns the text of the file that a command runs, or an empty string if the lab does not have it. */
function readScript({ files }: LabNode, command: string): string {
  return readFileText(files[getScriptPath(command)]);
}

/** Finds an instance's trackers that test for a process, unless one of its trackers sends a request. */
function* findProcessTrackers(
  node: LabNode,
  trackers: readonly { kind: string; target: string; location: YamlPath | LintLocation }[],
) {
  if (trackers.some(({ kind, target }) => kind === 'script' && REQUEST.test(readCode(node, target)))) return;
  for (const { kind, target, location: at } of trackers.filter((tracker) => tracker.kind !== 'file')) {
    const name = kind === 'process' ? target : PROCESS_TEST.exec(readCode(node, target))?.[1];
    if (name) yield { at, message: `this only tests that ${name} exists: the VIP stays if it stops responding` };
  }
}

/** Returns a command and the script that it runs, without comments. */
function readCode(node: LabNode, command: string): string {
  return `${command}\n${stripShellComments(readScript(node, command))}`;
}

/** Lists the programs that a `notify` or `notify_backup` statement leaves stopped on a backup. */
function listStoppedOnBackup(node: LabNode, [keyword, ...words]: readonly string[]): readonly string[] {
  const script = readCode(node, words.join(' '));
  const branch = /\bbackup\b["'|\w ]*\)(.*?);;/is.exec(script)?.[1];
  // Without a branch for it, only a script that has no conditions shows what happens in this state.
  const code = branch ?? (keyword === 'notify_backup' && !/\b(case|if)\s/.test(script) ? script : '');
  if (!/^notify(_backup)?$/.test(keyword ?? '') || START.test(code)) return [];
  return [...code.matchAll(STOP)].flatMap((match) => match.slice(1).find(Boolean) ?? []);
}

/** Returns whether a tracker fails without a program. One that starts it, or looks at the VRRP state, may not. */
function needsProgram(code: string, program: string): boolean {
  const asksProxy = /^(haproxy|nginx)$/.test(program) && REQUEST.test(code) && /localhost|127\.0\.0\.1/.test(code);
  return (
    (asksProxy || code.split(/[^\w-]+/).includes(program)) &&
    !START.test(code) &&
    !/MASTER|BACKUP|\bip .*\ba(ddr\w*)?\b/.test(code)
  );
}
