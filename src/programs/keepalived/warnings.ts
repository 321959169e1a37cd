import type { LabNode } from '../../core/model/node.ts';
import { formatList } from '../../core/text/format.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import { listLineOrigins } from '../common/line-markers.ts';
import type { ConfigLog, ConfigWarning } from '../common/log.ts';
import { findStatements, flattenTree } from '../common/statements.ts';
import { parseNodeFiles } from '../common/syntax.ts';
import { KEEPALIVED_CONF } from './conf.ts';
import { isNeighbourOfCommand } from './keywords.ts';
import { CONFIG_LOAD_TIMEOUT_MS, parseConfigLoads } from './log.ts';
import { stripConfigComment } from './parser.ts';
import { KEEPALIVED_SYNTAX, usesKeyword } from './syntax.ts';
import { listMisreadings, type Misreading } from './values.ts';
import { explainUnknownKeyword } from './versions.ts';

/** Statements that keepalived 2.3.3 rejects, but whose loss puts neither a service nor a failover at risk. */
const INEFFECTIVE_STATEMENTS = [
  // The default is no delay.
  /^(vrrp_)?(garp|gna)_interval\s+0(\.0*)?$/,
  // Whatever only concerns mail, SNMP or the director's name in them, and a line of a list of recipients.
  /^(notification_e?mail\w*|smtp_\w+|snmp_\w+|enable_(snmp\w*|traps)|router_id|lvs_id)(\s|$)|^[\w.+-]+@[\w.-]+$/,
  // IPVS never got this netmask.
  /^nat_mask\s/,
  // Only HTTP_GET and SSL_GET have ever known this name of `retry`. Other checks retry once, which the lab measures.
  /^nb_(get|sock)_retry\s+\d+$/,
  // An unknown state counts as BACKUP, and the priorities decide the election in any case.
  /^state\s+\w+$/,
  // Without persistence_timeout, a service is not persistent either.
  /^persistence_timeout\s+0$/,
  // The lowest quorum is the default.
  /^quorum\s+0$/,
];

const IGNORED_AUTHENTICATION =
  /(VRRP version 3|Strict mode) does not support authentication|Cannot use AH authentication with IPv6/;
const UNORDERED_RULE = /Rule has no preference specified/;

/** Likewise for statements that are valid elsewhere, so that only the warning shows them. */
const INEFFECTIVE_WARNINGS = [
  /Warning - empty \w+ block$/,
  // The instance starts as a backup, as with an unknown state.
  /Initial state master is incompatible with AH|State MASTER must match being address owner/,
  // A director has one sync daemon, which covers all its connections.
  /lvs_sync_daemon\w* has already been specified/,
  // Options of a feature that the instance does not use.
  /vmac_xmit_base is only valid with a vmac|multicast destination specified with unicast|Cannot use unicast_ttl without/,
  /preempt_delay is incompatible with nopreempt|ignoring owner_ignore_adverts|only applies to sh scheduler/,
  /disabling ARP since interface does not support it/,
  // If only some directors ignore it, they reject each other's adverts, which the lab sees.
  IGNORED_AUTHENTICATION,
  UNORDERED_RULE,
  // An IPv6 address has no label, and its scope follows from its prefix.
  /Cannot specify (scope|label) for IPv6 addresses/,
  // The firewall's rule selects the packets of a mark, and they keep their port.
  /protocol specified for fwmark|fwmark virtual server .* port will be ignored/,
  // Either weight takes any priority to its limit.
  /weight for .* cannot be \+\/-254/,
  // keepalived applies these as they are written.
  /Sync group .* has only 1 virtual router|should be link-local multicast|please replace with keyword/,
];

/** The statements that take a command, a user and a group. */
const COMMAND_KEYWORDS = [
  'notify',
  ...['master', 'backup', 'fault', 'stop', 'deleted', 'up', 'down'].map((event) => `notify_${event}`),
  'quorum_up',
  'quorum_down',
];

/** `line` is NaN if the warning names none. */
function locateWarning(node: LabNode, warning: string) {
  const [, path = KEEPALIVED_CONF, line] = /^\((?:(.+): )?Line (\d+)\) /.exec(warning) ?? [];
  return { path, file: path === KEEPALIVED_CONF ? node.keepalived : node.files[path], line: Number(line) };
}

/** Finds what keepalived has made of the value that a warning is about. */
function findMisreading(node: LabNode, warning: string): Misreading | undefined {
  const { path, file, line } = locateWarning(node, warning);
  // The statements of a derived backup have the locations of their originals.
  const origin = listLineOrigins(readFileText(file).split('\n'), file?.path ?? path)[line - 1];
  return listMisreadings(parseNodeFiles(KEEPALIVED_SYNTAX, node)).find(
    ({ location }) => location.line === origin?.line && [path, origin.file].includes(location.file),
  );
}

/** Returns whether a warning of keepalived is about a line of a director's files that it ignores without effect. */
function concernsIneffectiveStatement(node: LabNode, warning: string): boolean {
  if (INEFFECTIVE_WARNINGS.some((pattern) => pattern.test(warning))) return true;
  const { file, line } = locateWarning(node, warning);
  const text = readFileText(file).split('\n')[line - 1];
  return INEFFECTIVE_STATEMENTS.some((pattern) => pattern.test(text?.replace(/[#!].*/, '').trim() ?? ''));
}

/** keepalived names the first line of a block that lacks its brace, not the statement that opens it. */
function explainMissingBrace(node: LabNode, warning: string): string | undefined {
  if (!warning.includes("Missing '{' at beginning")) return undefined;
  const { file, line } = locateWarning(node, warning);
  const lines = readFileText(file)
    .split('\n')
    .map((text) => text.replace(/[#!].*/, '').trim());
  const index = lines.slice(0, line - 1).findLastIndex((text) => text !== '');
  const statement = lines[index];
  if (statement === undefined) return undefined;
  const countBraces = (brace: string) => lines.join('').split(brace).length - 1;
  if (countBraces('{') < countBraces('}')) return `add a { after "${statement}" in line ${index + 1}`;
  const [keyword] = statement.split(/\s/);
  return `${keyword} in line ${index + 1} takes a block; write each of its settings on a line between { and }`;
}

/** keepalived counts the closing braces that are missing at the end of a file, and names no line. */
function explainUnclosedBlock(node: LabNode, warning: string): string | undefined {
  if (!/There are \d+ missing '\}'s/.test(warning)) return undefined;
  const unclosed = parseNodeFiles(KEEPALIVED_SYNTAX, node).findLast((one) => one.block && !one.closingLocation);
  return unclosed && `the block "${unclosed.tokens.join(' ')}" of line ${unclosed.location.line} is never closed`;
}

/** keepalived names the instance, but neither the line nor the remedy. */
function explainIgnoredNopreempt(warning: string): string | undefined {
  if (!/(nopreempt|preempt delay) will not work with initial state MASTER/.test(warning)) return undefined;
  return 'write "state BACKUP" in that instance; its priority still decides the first election';
}

function explainIneffectiveWarning(warning: string): string | undefined {
  if (IGNORED_AUTHENTICATION.test(warning)) return 'the adverts of that instance are not authenticated';
  if (!UNORDERED_RULE.test(warning)) return undefined;
  return 'as with `ip rule add`, a later rule is tried first; add `preference` if the order matters';
}

/** Explains a warning about the text after `//`, which keepalived reads as part of the statement. */
function explainSlashComment(node: LabNode, warning: string): Pick<ConfigWarning, 'hint' | 'endsBlock'> | undefined {
  const { file, line } = locateWarning(node, warning);
  const text = stripConfigComment(readFileText(file).split('\n')[line - 1] ?? '');
  const comment = /^[^"']*?(?:^|\s)(\/\/.*)/.exec(text)?.[1];
  if (comment === undefined) return undefined;
  const rule = 'only # and ! start a comment, not //';
  if (warning.includes("Unexpected '{'") && /\{.*\}/.test(comment))
    return {
      hint: `${rule}, so the } in this line ends the block, and the rest of the block is ignored`,
      endsBlock: true,
    };
  return /[ ']\/\//.test(warning) ? { hint: rule } : undefined;
}

/** Characters that look like a space or like nothing. keepalived splits words only at spaces and tabs. */
const INVISIBLE_CHARACTER = /(?! )[\p{Z}\p{Cf}]/gu;

const CHARACTER_NAMES: Readonly<Record<string, string>> = {
  'U+00A0': 'non-breaking space',
  'U+200B': 'zero-width space',
  'U+3000': 'ideographic space',
  'U+FEFF': 'byte order mark',
};

/** Names the invisible characters in the word that a warning quotes. They often come from a web page. */
function explainInvisibleCharacters(warning: string): string | undefined {
  const characters = new Set(/'(.*)'/su.exec(warning)?.[1]?.match(INVISIBLE_CHARACTER));
  if (characters.size === 0) return undefined;
  const names = [...characters].map((character) => {
    const digits = (character.codePointAt(0) ?? 0).toString(16).toUpperCase();
    const code = `U+${digits.padStart(4, '0')}`;
    return CHARACTER_NAMES[code] ? `${code} (${CHARACTER_NAMES[code]})` : code;
  });
  const noun = names.length > 1 ? 'characters' : 'character';
  return `keepalived reads the invisible ${noun} ${formatList(names)} as part of a word; replace each one in the file with a space`;
}

/** Says how to write a command that has further words after its path. */
function suggestCommandForm(keyword: string, words: readonly string[]): string {
  const [, next = '', ...rest] = words;
  const nextKeyword = isNeighbourOfCommand(next) ? next : rest.find((word) => COMMAND_KEYWORDS.includes(word));
  if (nextKeyword) return `"${nextKeyword}" starts another statement: put each statement on a line of its own`;
  if (/^[“„‘]/.test(words[0] ?? '')) return 'these quotation marks are typographic: type straight ones (")';
  // In quotes, an operator would only be an argument of the first command.
  if (words.some((word) => /[;&|<>]/.test(word)))
    return 'it runs one command, without a shell: put this line into a script, and name that';
  return `to pass arguments, quote the command: ${keyword} "${words.join(' ')}"`;
}

/** keepalived takes the word after a notify or quorum command for a user (notify_script_init in lib/notify.c). */
function explainInvalidUser(node: LabNode, warning: string): Pick<ConfigWarning, 'hint' | 'ignoredScript'> | undefined {
  const ignoredScript = /Invalid user\/group for \S+ script (\S+) - ignoring/.exec(warning)?.[1];
  if (ignoredScript === undefined) return undefined;
  const statement = findStatements(flattenTree(parseNodeFiles(KEEPALIVED_SYNTAX, node)), ...COMMAND_KEYWORDS).find(
    ({ tokens: [, command, user] }) => user !== undefined && command?.split(' ')[0] === ignoredScript,
  );
  if (!statement) return { ignoredScript };
  const [keyword = '', ...words] = statement.tokens;
  const account =
    words[2] === undefined ? `"${words[1]}" for a user` : `"${words[1]}" and "${words[2]}" for a user and a group`;
  const remedy = suggestCommandForm(keyword, words);
  return { ignoredScript, hint: `after the path, keepalived takes ${account}, and finds no such account; ${remedy}` };
}

/** keepalived skips the block of an instance whose name is taken (vrrp_handler in vrrp/vrrp_parser.c). */
function explainDuplicateInstance(warning: string): Pick<ConfigWarning, 'hint' | 'duplicateInstance'> | undefined {
  const duplicateInstance = /vrrp instance (\S+) already defined/.exec(warning)?.[1];
  if (duplicateInstance === undefined) return undefined;
  return { duplicateInstance, hint: 'keepalived ignores this whole instance; give it a name of its own, or remove it' };
}

/** keepalived reports a member of a sync group that is no instance after it has read the file, and so without a line. */
function explainUnknownMember(node: LabNode, warning: string): Pick<ConfigWarning, 'hint' | 'location'> | undefined {
  const [, member, group] = /Virtual router (\S+) specified in sync group (\S+) doesn't exist/.exec(warning) ?? [];
  if (member === undefined) return undefined;
  const tree = parseNodeFiles(KEEPALIVED_SYNTAX, node);
  const { block = [] } = findStatements(tree, 'vrrp_sync_group').find(({ tokens }) => tokens[1] === group) ?? {};
  const statement = flattenTree(findStatements(block, 'group')).find(({ tokens }) => tokens.includes(member));
  if (!statement) return undefined;
  const instances = findStatements(tree, 'vrrp_instance').flatMap(({ tokens }) => tokens[1] ?? []);
  return { location: statement.location, hint: `no vrrp_instance has that name${didYouMean(member, instances)}` };
}

function describeWarning(node: LabNode, message: string): ConfigWarning {
  const misreading = findMisreading(node, message);
  // keepalived may also ignore the rest of that line, and warns of it separately.
  const isHarmlessSuffix = misreading?.isHarmless === true && /invalid number '\d+[;,]'/.test(message);
  return {
    message,
    isHarmless: isHarmlessSuffix || concernsIneffectiveStatement(node, message),
    hint:
      explainInvisibleCharacters(message) ??
      explainUnknownKeyword(message) ??
      explainMissingBrace(node, message) ??
      explainUnclosedBlock(node, message) ??
      explainIgnoredNopreempt(message) ??
      explainIneffectiveWarning(message) ??
      misreading?.text,
    ...explainSlashComment(node, message),
    ...explainInvalidUser(node, message),
    ...explainDuplicateInstance(message),
    ...explainUnknownMember(node, message),
    concernsTracker: /\btrack(ed)?[ _](script|file|process|interface)\b/.test(message),
    // Logged for a script of any kind (lib/notify.c).
    unexecutableScript: /script '([^']+)' is not executable/.exec(message)?.[1],
  };
}

export const KEEPALIVED_CONFIG_LOG: ConfigLog = {
  timeoutMs: CONFIG_LOAD_TIMEOUT_MS,
  read(node, lines) {
    const loads = parseConfigLoads(lines);
    const latest = loads.at(-1);
    // A reload repeats every warning except those about a startup script (reload_config in core/main.c).
    const startup = usesKeyword(node, 'startup_script') ? loads.findLast(({ kind }) => kind === 'startup') : undefined;
    const messages = new Set([...(startup?.warnings ?? []), ...(latest?.warnings ?? [])]);
    return {
      warnings: [...messages].map((message) => describeWarning(node, message)),
      pending: latest?.complete ? undefined : { startIndex: latest?.lineIndex },
    };
  },
};
