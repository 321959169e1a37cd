// The lines with which a machine's files give its kernel an address, a gateway or a sysctl at boot.

import type { Assignment } from '../../core/model/source-map.ts';
import { findAddresses } from '../../core/net/cidr.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { type Line, listLines } from '../../programs/common/lines.ts';
import { findHostFile, type HostFile } from './folder.ts';
import type { Host } from './host.ts';
import type { HostInterface, HostRoute } from './network.ts';

export interface HostAssignment extends Assignment {
  readonly file: HostFile;
  readonly line: Line;
}

const SYSCTL = /(?<![\w./])(?<name>net[./](?:ipv[46]|core|netfilter|bridge)[./][\w./-]+) ?= ?(?<value>[\w-]+)/g;
const PROC_WRITE = /\becho (?<value>[\w-]+) ?> ?\/proc\/sys\/(?<name>net\/[\w./-]+)/g;
/** The group has the address. A unit may pass it to a script. */
const ADDRESS_COMMAND =
  /(?:\bip (?:-\S+ )*a\w* (?:add|replace) (?:dev \S+ )?(?:local )?|\bifconfig \S+ (?:inet6? )?(?:add )?|^ExecStart=\S+ )(\S+)/g;
const GATEWAY_OPTION = /\b(?:via|gw) (\S+)/g;
const VARIABLE = /\$\{?(\w+)\}?/g;

/** A line of a network file that can have a gateway. NetworkManager appends it to an address or a route. */
const GATEWAY_KEY = /gateway|defaultgw|\bvia\b|\brouters\b|^(address|route)\d+=/i;
/** The lines of a network file that may repeat an address without assigning it. */
const OTHER_KEY = /^(broadcast|network|dns|(post-|pre-)?up )/i;

const TEARDOWN_LINE = /^(;|(pre-|post-)?down |ExecStop)|\b(ro?|route) del/;
/** The start of a branch of `case`, or of a function, that undoes what a script has set up. */
const TEARDOWN_START = /^(function )?["']?(\w+_)?(stop|down|off|del)\b["'|\w-]* ?(\(?\)|\{)/;

/** Lists the lines of a file without those that run only when it is stopped. */
function listStartLines({ text }: HostFile): readonly Line[] {
  const lines: Line[] = [];
  let teardownEnd: RegExp | undefined;
  for (const line of listLines(text)) {
    const start = TEARDOWN_START.exec(line.text)?.[0];
    if (start) teardownEnd ??= /[({]/.test(start) ? /(^|; )\}$/ : /;;$|^esac/;
    if (!teardownEnd && !TEARDOWN_LINE.test(line.text)) lines.push(line);
    if (teardownEnd?.test(line.text)) teardownEnd = undefined;
  }
  return lines;
}

function listAddressTexts(text: string): readonly string[] {
  return findAddresses(text.replaceAll('/', ' ')).map((address) => address.text);
}

function parseCommand(command: string): readonly Assignment[] {
  const readAddresses = (name: string, pattern: RegExp) => {
    const words = [...command.matchAll(pattern)].map(([, word = '']) => word);
    return words.flatMap(listAddressTexts).map((value) => ({ name, value }));
  };
  const writes = [...command.matchAll(SYSCTL), ...command.matchAll(PROC_WRITE)];
  const sysctls = writes.map(({ groups: { name = '', value = '' } = {} }) => ({ name: toDottedName(name), value }));
  return [...sysctls, ...readAddresses('address', ADDRESS_COMMAND), ...readAddresses('gateway', GATEWAY_OPTION)];
}

/** A name with slashes has a dot where its usual form has a slash, as in the name of a VLAN (sysctl.d(5)). */
function toDottedName(name: string): string {
  if (!name.startsWith('net/')) return name;
  const parts = name.split('/').map((part) => part.replaceAll('.', '/'));
  return parts.join('.');
}

/** Reads a sysctl file, a unit, a script or the hooks of an interface. A value from a variable has the line that defines it. */
function readCommands(file: HostFile): readonly HostAssignment[] {
  const definitions = new Map<string, { readonly value: string; readonly line: Line }>();
  const expand = (text: string) =>
    text.replaceAll(/["']/g, '').replaceAll(VARIABLE, (whole, name) => definitions.get(name)?.value ?? whole);
  return listStartLines(file).flatMap((line) => {
    const [, variable, value = ''] = /^(?:export |readonly )?(\w+)=(\S+)$/.exec(line.text) ?? [];
    if (variable) definitions.set(variable, { value: expand(value), line });
    const used = [...line.text.matchAll(VARIABLE)].flatMap(([, name = '']) => definitions.get(name) ?? []);
    return parseCommand(expand(line.text)).map((assignment) => {
      const definition = used.find((one) => one.value.split('/')[0] === assignment.value);
      return { ...assignment, file, line: definition?.line ?? line };
    });
  });
}

/** Finds the lines of a file that have what its reader has found for an interface. */
function locateSettings({ addresses, routes }: HostInterface, file: HostFile): readonly HostAssignment[] {
  const lines = listStartLines(file).filter(({ text }) => !OTHER_KEY.test(text));
  const gatewayLines = lines.filter(({ text }) => GATEWAY_KEY.test(text));
  const locate = (name: string, value: string, candidates: readonly Line[]) =>
    candidates
      .filter(({ text }) => listAddressTexts(text).includes(value))
      .map((line) => ({ name, value, file, line }));
  const locateGateway = ({ to, via }: HostRoute) =>
    locate('gateway', via.text, gatewayLines).map((one) =>
      to === 'default' ? { ...one, isDefault: true as const } : one,
    );
  return [
    ...addresses.flatMap(({ address }) => locate('address', address.text, lines)),
    ...routes.flatMap(locateGateway),
  ];
}

/** Returns only the command that makes an assignment. The rest of its line, or a script's further arguments, may have a password. */
export function quoteAssignment({ line, value }: HostAssignment): string {
  const commands = line.text.split(/ ?(?:;|&&|\|\|?) ?/);
  const command = commands.find(
    (text) => text.includes(value) && parseCommand(text.replaceAll(/["']/g, '')).length > 0,
  );
  const text = command ?? (commands.length === 1 ? line.text : '');
  return /^ExecStart=\S+ \S+/.exec(text)?.[0] ?? text;
}

/** The sysctls are in the order of the boot: those of sysctl files, of interfaces, and then of units and scripts. */
export function listAssignments(host: Host): readonly HostAssignment[] {
  const { folder, sysctlFiles, interfaces, bootCommands, startedFiles } = host;
  // Red Hat has the gateway of all interfaces there.
  const sharedFile = findHostFile(folder, '/etc/sysconfig/network');
  const settings = interfaces.flatMap((link) => [
    ...locateSettings(link, link.file),
    ...(sharedFile ? locateSettings(link, sharedFile) : []),
  ]);
  const commandFiles = new Set([
    ...sysctlFiles,
    ...interfaces.filter(({ hooks }) => hooks).map(({ file }) => file),
    ...bootCommands.map(({ file }) => file),
    ...startedFiles,
  ]);
  const all = [...settings, ...[...commandFiles].flatMap(readCommands)];
  return uniqueBy(all, ({ name, value, file, line }) => `${name} ${value} ${file.path}:${line.number}`);
}
