// How a node loads a file of firewall rules, and what a refusal means.

import type { LabNode } from '../../core/model/node.ts';
import { FIREWALL_FOLDER } from '../../core/model/user-files.ts';
import { quoteArgument } from '../../core/util/shell.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import type { FirewallRefusal } from '../program.ts';
import type { FirewallFormat } from './read.ts';

export const SCRIPT_RUNNER_PATH = '/lab/stand-ins/run-firewall.sh';

/**
 * Runs a script, and ends it at the first rule that is refused: its own exit code is only that of its last command.
 * Its further arguments are programs that must have no effect.
 */
export const SCRIPT_RUNNER = String.raw`script=$1
shift
bash -O extglob -n "$script" || exit
errors=$(mktemp)
load() {
  case " $* " in
    *' -'[AIP]' '* | *' --append '* | *' --insert '* | ' nft '@(add|insert|-f)' '* | *'-restore '*) ;;
    # Scripts test, delete and create things without knowing whether they exist. nft then reports "No such file".
    *) command "$@" 2> /dev/null; return ;;
  esac
  command "$@" && return
  echo "$script:$(caller 1 | cut -d ' ' -f 1): cannot run: $*" >> "$errors"
  exit
}
for folder in '' /sbin/ /usr/sbin/; do
  for name in ip{,6}tables{,-restore} nft; do eval "$folder$name() { load $name \"\$@\"; }"; done
  for name; do eval "$folder$name() { :; }"; done
done
sudo() { "$@"; }
# A container's entry point ends with a daemon, and the builtin would not find the function that skips it.
[ $# = 0 ] || exec() { [ $# = 0 ] || { "$@"; exit; }; }
# Scripts save their rules there.
mkdir -p /etc/iptables /etc/sysconfig
# A script finds the files that it sources in its own folder.
cd "$(dirname "$script")" || exit
(BASH_ARGV0=$script; if grep -q 'start"\?[|)]' "$script"; then set -- start; else set --; fi; . "$script") < /dev/null 2>> "$errors"
cat "$errors"
! grep -q ': cannot run: ' "$errors" || exit
# Rules may depend on what is missing. The other commands of an ipvsadm script are reported as not tested.
[ $# -gt 0 ] || ! grep -qE 'No such file|command not found' "$errors" || exit
[ -n "$(nft list tables)" ] || { echo "$script has added no rule"; exit 1; }
`;

/** The lab builds the table and the addresses of an ipvsadm script itself, and starts the daemons. */
const SKIPPED_PROGRAMS =
  'ipvsadm ipvsadm-restore ifconfig ip route arping sysctl modprobe service systemctl keepalived ldirectord';

const LOADERS: Readonly<Record<FirewallFormat, (path: string) => string>> = {
  ipset: (path) => `ipset restore -exist < ${path}`,
  iptables: (path) => `iptables-restore --noflush < ${path}`,
  ip6tables: (path) => `ip6tables-restore --noflush < ${path}`,
  'iptables -S': (path) => `xargs -L 1 iptables < ${path}`,
  'ip6tables -S': (path) => `xargs -L 1 ip6tables < ${path}`,
  // nft looks for an include that starts with `./` in its working directory, and for other relative ones in those of -I.
  nft: (path) => `env -C ${FIREWALL_FOLDER} nft -I ${FIREWALL_FOLDER} -f ${path}`,
  script: (path) => `bash -O extglob ${SCRIPT_RUNNER_PATH} ${path}`,
  'ipvsadm script': (path) => `${LOADERS.script(path)} ${SKIPPED_PROGRAMS}`,
};

export function buildLoadCommand(format: FirewallFormat, path: string): string {
  return `${LOADERS[format](path)} || { echo "cannot load the firewall rules in ${path}"; exit 1; }`;
}

/** Complaints that any machine would have. Others may be about a name, user, set, file or module that only the lab lacks. */
const FILE_ERROR =
  /syntax error|unknown identifier|conflicting|out of range|exceeds valid range|Bad argument|unknown option|invalid (port|mask)|COMMIT expected|Chain '.*' does not exist/;
const MISSING_INPUT = /File not found|No such file|command not found|missing kernel module|xtables compat/;

/**
 * Like `buildLoadCommand`, but the node boots on if only the lab may refuse the rules. verify/analysis/boot.ts reads that line.
 * @param name The user's name for the file.
 */
export function buildTolerantLoadCommand(format: FirewallFormat, path: string, name: string, node: LabNode): string {
  const texts = [node.keepalived, ...Object.values(node.files)].map((file) => readFileText(file));
  const createsDevices = texts.some((text) => /\buse_(vmac|ipvlan)\b/.test(text));
  const mentions = (pattern: string) => `echo "$output" | grep -qE ${quoteArgument(pattern)}`;
  const isFileError = `{ ${mentions(FILE_ERROR.source)} && ! ${mentions(MISSING_INPUT.source)}; }`;
  const isFatal = createsDevices ? `${isFileError} || ${mentions('Interface does not exist')}` : isFileError;
  const reason = `$(echo "$output" | grep -v '^In file included' | sed -n '1{s/.*Error: //;p}')`;
  return [
    `output=$(${LOADERS[format](path)} 2>&1) || {`,
    'echo "$output";',
    `if ${isFatal}; then echo "cannot load the firewall rules in ${path}"; exit 1; fi;`,
    `echo "boot: its firewall rules in "${quoteArgument(name)}" were refused in the lab (${reason})"; }`,
  ].join(' ');
}

/** Ports that Red Hat's /etc/services names, and Debian's does not. */
const RED_HAT_PORTS: Readonly<Record<string, number>> = {
  ssdp: 1900,
  'etcd-client': 2379,
  'etcd-server': 2380,
  stun: 3478,
  'ws-discovery': 3702,
  vxlan: 4789,
  llmnr: 5355,
  hostmon: 5355,
  rfb: 5900,
  'sun-sr-https': 6443,
  'pcsync-https': 8443,
  cslistener: 9000,
  websm: 9090,
  jetdirect: 9100,
  memcache: 11_211,
};

/** Lists the commands that define the port names which rules from a Red Hat machine use. */
export function listPortNameCommands(text: string): readonly string[] {
  const words = new Set(text.split(/[^\w-]+/));
  const used = Object.entries(RED_HAT_PORTS).filter(([name]) => words.has(name));
  return used.map(([name, port]) => `printf '${name} ${port}/%s\\n' tcp udp >> /etc/services`);
}

/** Returns the interface that nft has missed, if keepalived creates it. nft prints the statement, and underlines the name. */
function findVirtualInterface(log: string, { keepalived, files }: LabNode): string | undefined {
  const [, statement = '', indent = '', mark = ''] =
    /Interface does not exist\s*?\n(.*)\r?\n([ \t~]*)(\^+)/.exec(log) ?? [];
  const name = statement.slice(indent.length, indent.length + mark.length).replaceAll('"', '');
  const texts = [keepalived, ...Object.values(files)].map((file) => readFileText(file));
  const declared = texts.join('\n').match(/(?<=^\s*use_(?:vmac|ipvlan)[ \t]+)\S+/gm) ?? [];
  return /^vrrp\d*\.\d+$/.test(name) || declared.some((one) => one === name) ? name : undefined;
}

export function explainRefusal(log: string, node: LabNode): FirewallRefusal | undefined {
  const [, file] = /^cannot load the firewall rules in (.+)/m.exec(log) ?? [];
  if (file === undefined) return undefined;
  const [, located] = /^(.+?:\d+)(?::[\d-]+: Error|: cannot run): /m.exec(log) ?? [];
  const [, line] = /\bline:? (\d+)/.exec(log) ?? [];
  const location = located ?? (line === undefined ? file : `${file}:${line}`);
  const detail = `its firewall rules were refused at ${location}`;

  const device = findVirtualInterface(log, node);
  if (device !== undefined) {
    const hint = `${device} exists only while keepalived runs, so at boot nft loads nothing from this file; \`nft list ruleset\` also prints the tables that keepalived creates itself`;
    return { detail, isFileError: true, hint };
  }
  if (FILE_ERROR.test(log) && !MISSING_INPUT.test(log))
    return { detail, isFileError: true, hint: `see the complaint about ${location} above` };
  const hint =
    'the rules may need an interface, name, file or kernel module that only the lab lacks; add it to the lab file, or test without them with `untested: [firewall]`';
  return { detail, isFileError: false, hint };
}
