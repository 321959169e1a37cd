// Rules about the programs that keepalived runs.

import type { LabNode } from '../../../core/model/node.ts';
import { stripShellComments } from '../../../core/util/shell.ts';
import { readFileText } from '../../../nodes/base/node-config.ts';
import { getScriptPath } from '../../../programs/common/statements.ts';
import { listKeepalivedScripts } from '../../../programs/keepalived/conf.ts';
import { getTrackerKey } from '../../../programs/keepalived/read-vrrp.ts';
import type { LintRules } from '../rule.ts';

const REQUEST = /\b(?:curl|wget|nc|socat|mysql|mysqladmin|redis-cli|psql|pg_isready|dig|nslookup)\b|\/dev\/tcp\//;

/** Matches a command that stops a program, whose name is one of the groups. */
const STOP =
  /\b(?:systemctl stop|(?:killall|pkill)(?: -(?:9|15|TERM|KILL|x))*) (\w[\w-]*)|\b(?:service |init\.d\/)([\w-]+) stop\b|\b(nginx) -s (?:stop|quit)/g;
const START = /\s(?:re)?start\b/;

export const scriptRules = {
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
} satisfies LintRules;

/** Returns the text of the file that a command runs, or an empty string if the lab does not have it. */
function readScript({ files }: LabNode, command: string): string {
  return readFileText(files[getScriptPath(command)]);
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
