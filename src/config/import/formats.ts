import { basename, resolve } from 'node:path';
import type { Diagnostic } from '../../core/errors/diagnostic.ts';
import { formatFirstItems } from '../../core/text/format.ts';
import { type ImportNotes, type Omission, toDisplayPath } from '../../programs/common/notes.ts';
import { findTemplateError } from '../../programs/common/template.ts';
import { detectInstalledProgram, detectProgram, isPlaybook } from '../../programs/index.ts';
import type { ProxyProgram } from '../../programs/program.ts';
import { isCrontab } from '../hosts/crontab.ts';
import { readLooseInterfaces } from '../hosts/network.ts';
import { redirectsOnServer } from './boot-files.ts';

const FOREIGN_FORMATS: readonly (readonly [description: string, pattern: RegExp])[] = [
  ['a Piranha lvs.cf', /^(serial_no|primary)[ \t]*=/m],
  ['a YAML document', /^(apiVersion|kind):[ \t]/m],
];

/** Names the format of a file that `lab import` cannot read, or returns undefined if it may be able to. */
export function describeForeignFormat(text: string): string | undefined {
  const [description] = FOREIGN_FORMATS.find(([, pattern]) => pattern.test(text)) ?? [];
  return (
    description &&
    `this is ${description}; lvslab reads keepalived.conf, ldirectord.cf, haproxy.cfg, nginx.conf, ipvsadm rules and the files of routing daemons. To add other software to a lab, see \`lab docs import\``
  );
}

/**
 * Explains why a lab has no use for a file that the user has given.
 * @param caller A file of the lab that names it.
 */
export function createUnusedFileError(file: string, text: string, caller?: string): Diagnostic {
  if (redirectsOnServer(file, text)) {
    const message =
      "the lab's real servers have the VIP on lo, so this rule is not tested; give a folder for each host";
    return { file: toDisplayPath(file), message };
  }
  if (/^Corefile\b/.test(basename(file))) {
    const message = 'this is the configuration of CoreDNS, which the lab does not run, so that server is not tested';
    return { file: toDisplayPath(file), message };
  }
  // A tag can hide the statement by which a program would have recognized its file.
  const templateError = describeForeignFormat(text) || isPlaybook(text) ? undefined : findTemplateError(file, text);
  return templateError ?? { file: toDisplayPath(file), message: describeUnusedFile(text, caller) };
}

const MAX_NAMED_FILES = 5;

/** Keeps a test from passing without the files of a folder that the lab does not know. A checkout may have hundreds. */
export function omitUnknownFiles(unknownFiles: readonly string[], { inputs }: ImportNotes): readonly Omission[] {
  // A wildcard may have included one.
  const readPaths = new Set([...inputs.keys()].map((path) => resolve(path)));
  const files = unknownFiles.filter((path) => !readPaths.has(resolve(path)));
  if (files.length === 0) return [];
  const names = formatFirstItems(files.map(toDisplayPath), MAX_NAMED_FILES);
  const text = `the lab has not applied ${names}, which it does not recognize; if that does not affect the cluster, name only the other files`;
  return [{ subject: 'skipped files', text, isReplaced: false }];
}

/** The scripts that often lie beside a configuration, and why the lab does not run them. */
const UNUSED_SCRIPTS: readonly (readonly [pattern: RegExp, message: string])[] = [
  [
    /^\s*(vrrp_instance|virtual_server)\s.*\{/m,
    'this script writes a keepalived.conf; give the file that it has written',
  ],
  [
    /arp_(ignore|announce)/,
    'this script sets up a real server, but no stand-in server in DR or TUN mode is left to run it; leave it out, or give a folder for each host',
  ],
  [
    /^# *(chkconfig|Provides):[\s\S]*\b(daemon|start-stop-daemon) .*\b(keepalived|haproxy|nginx|ldirectord)\b/m,
    'this is an init script, but the lab starts each program itself; leave it out',
  ],
];

/** Matches ha.cf, haresources and authkeys. */
const HEARTBEAT_FILE = /^(deadtime \d|auth \d\s*$|\w\S*[ \t].*\b(IPaddr2?|ldirectord)::)/m;

function describeUnusedFile(text: string, caller: string | undefined): string {
  if (isPlaybook(text)) return 'this is an Ansible playbook; to run it on the nodes of a lab, see `lab docs ansible`';
  const installed = detectInstalledProgram(text);
  if (installed)
    return `this script writes a configuration of ${installed.title ?? installed.name}; give the file that it has written`;
  if (HEARTBEAT_FILE.test(text))
    return 'this is a file of Heartbeat, which this lab does not run, so its failover is not tested; use blank nodes for that';
  if (/^net\.[\w.-]+ *=/m.test(text))
    return 'these are sysctls; run `lab import` on the other files, and add them to the `sysctls` of their node';
  if (/^\[Service\]/m.test(text))
    return 'the lab does not run this unit; if it sets up the network at boot, give a folder for each host, or else leave it out';
  if (isCrontab(text))
    return 'the lab runs a cron job only if it starts every minute, and if its given script controls the VIPs or their programs';
  const program = detectProgram(text);
  if (!program && readLooseInterfaces(text).length > 0)
    return "this file sets up interfaces, which the lab does only from a host's folder; give a folder for each host, or leave it out";
  const script = program || !text.startsWith('#!') ? undefined : UNUSED_SCRIPTS.find(([pattern]) => pattern.test(text));
  if (script) return script[1];
  if (!program && /\bdev \S+\.kni\b/.test(text))
    return 'these commands set up a KNI device; put them into the script that has the commands of dpip and ipvsadm';
  if (caller !== undefined) return `${caller} names this file, but the lab has not applied it`;
  const reason = program
    ? `it is for ${program.title ?? program.name}, but no node of the lab runs or includes it`
    : 'it is not the configuration of a program that lvslab knows, and no other file refers to it';
  return describeForeignFormat(text) ?? `this file has no role: ${reason}; leave it out, or see \`lab docs import\``;
}

export function detectProxyProgram(text: string): ProxyProgram | undefined {
  const program = detectProgram(text);
  return program?.role === 'proxy' ? program : undefined;
}

/** Returns whether a text is the configuration of a load balancer. */
export function isBalancerConfig(text: string): boolean {
  return detectProgram(text) !== undefined;
}
