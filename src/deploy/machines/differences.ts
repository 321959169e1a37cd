// Compares a blank node before and after a reboot.

import { isDeepStrictEqual } from 'node:util';
import { FIRST_EPHEMERAL_PORT } from '../../core/net/ports.ts';
import { quoteArgument } from '../../core/util/shell.ts';
import {
  AUTOMATIC_SYSCTL,
  formatHereDocument,
  listDaemonCommands,
  listFirewallCommands,
  listIpvsCommands,
  listLinkCommands,
  listModuleCommands,
  listObjectCommands,
  MANAGED_TABLES,
  parseSysctls,
  subtract,
} from './restore-script.ts';
import { parseLinks, parseUnits, type Sections } from './state.ts';

/** A node's state, and its network when it booted. */
export interface BootState {
  readonly initial: Sections;
  readonly state: Sections;
}

export interface Differences {
  /** Each thing that did not last, in words or as the command that had made it. */
  readonly lost: readonly string[];
  /** The commands that bring them back. */
  readonly commands: readonly string[];
}

const NONE: Differences = { lost: [], commands: [] };
/** Their defaults follow from the free memory, which varies from boot to boot. */
const SIZE_SYSCTL = /mem|max|thresh/;
/** Merely looking at the table loads the module, with these. */
const DEFAULT_IPVS_TIMEOUTS = 'ipvsadm --set 900 120 300';

function describeCommands(commands: readonly string[]): Differences {
  const shorten = (command: string) =>
    command.replace(/ (broadcast|scope) \S+| << .*/gs, '').replace(' append ', ' add ');
  const describe = (command: string) =>
    command.startsWith('vtysh ') ? "FRR's running configuration" : `\`${shorten(command)}\``;
  return { lost: commands.map(describe), commands };
}

function compareSysctls(before: BootState, after: BootState): Differences {
  const [values, oldDefaults, newDefaults] = [
    parseSysctls(after.state),
    parseSysctls(before.initial),
    parseSysctls(after.initial),
  ];
  const isDefaultSize = (key: string, value: string) =>
    SIZE_SYSCTL.test(key) && value === oldDefaults.get(key) && values.get(key) === newDefaults.get(key);
  const changed = [...parseSysctls(before.state)].filter(
    ([key, value]) => value !== values.get(key) && !AUTOMATIC_SYSCTL.test(key) && !isDefaultSize(key, value),
  );
  const hasLostForwarding = changed.some(([key]) => key === 'net/ipv4/ip_forward');
  // Those of a lost device or module go without saying, and so do those that ip_forward sets.
  const isImplied = (key: string) =>
    !values.has(key) || (hasLostForwarding && /^net\/ipv4\/conf\/(.+\/forwarding|all\/accept_redirects)$/.test(key));
  return {
    lost: changed.flatMap(([key, value]) => (isImplied(key) ? [] : `${key.replaceAll('/', '.')} = ${value}`)),
    commands: formatHereDocument(
      'sysctl --quiet --ignore --load=-',
      changed.map(([key, value]) => `${key} = ${value}`),
    ),
  };
}

/** Returns the lines of a firewall by their chain. Only the order within a chain has an effect, and an empty table has none. */
function groupFirewallRules(state: Sections): ReadonlyMap<string, readonly string[]> {
  const groups = new Map<string, readonly string[]>();
  for (const command of listFirewallCommands(state)) {
    const [program, ...lines] = command
      .replaceAll(/ (initval|timeout) \w+/g, '')
      .split('\n')
      .slice(0, -1);
    let table = '';
    let nftBlock: string | undefined;
    for (const line of lines) {
      if (/^(\*|table )/.test(line)) table = line;
      if (line.endsWith('{')) nftBlock = line;
      if (/^(\*|COMMIT|:\S+ ACCEPT|\s*\}?$)/.test(line)) continue;
      const chain = nftBlock ?? /^-A \S+/.exec(line)?.[0];
      const key = [program, table, chain ?? line].join();
      groups.set(key, [...(groups.get(key) ?? []), line]);
    }
  }
  return groups;
}

function compareFirewalls(before: Sections, after: Sections): Differences {
  if (isDeepStrictEqual(groupFirewallRules(before), groupFirewallRules(after))) return NONE;
  const tables = (after['nft'] ?? []).flatMap((line) => /^table (\w+ [\w.-]+)/.exec(line)?.[1] ?? []);
  const deletions = subtract(tables, MANAGED_TABLES).map((table) => `nft delete table ${table}`);
  if (after['ipset']) deletions.push('ipset destroy');
  return { lost: ['the firewall rules'], commands: [...deletions, ...listFirewallCommands(before)] };
}

function compareTables(before: Sections, after: Sections): Differences {
  const listRules = (state: Sections) => listIpvsCommands({ 'ipvs-table': state['ipvs-table'] ?? [] });
  if (isDeepStrictEqual(listRules(before).toSorted(), listRules(after).toSorted())) return NONE;
  return { lost: ['the IPVS table'], commands: ['ipvsadm --clear', ...listRules(before)] };
}

function listIpvsSettings(state: Sections): readonly string[] {
  return subtract(listIpvsCommands({ ...state, 'ipvs-table': [] }), [DEFAULT_IPVS_TIMEOUTS]);
}

function compareUnits(before: Sections, after: Sections): Differences {
  const listActive = (state: Sections) => parseUnits(state).filter((unit) => unit.state === 'active');
  const listMissing = (one: Sections, other: Sections) =>
    listActive(one).filter(({ name }) => !listActive(other).some((unit) => unit.name === name));
  const stopped = listMissing(before, after);
  const started = listMissing(after, before).filter(({ subState }) => subState === 'running');
  return {
    lost: [
      ...stopped.map(({ name, isEnabled }) => `${name} (${isEnabled ? 'did not start' : 'not enabled'})`),
      ...started.map(({ name }) => `\`systemctl stop ${name}\``),
    ],
    commands: [
      ...started.map(({ name }) => `systemctl stop ${quoteArgument(name)}`),
      ...stopped.map(({ name }) => `svc start ${quoteArgument(name)}`),
    ],
  };
}

/** Lists the sockets and the addresses that programs have made. */
function listProgramEffects(state: Sections): readonly string[] {
  const sockets = (state['listeners'] ?? []).flatMap((line) => {
    const [protocol, , , , local = ''] = line.split(/\s+/);
    const port = Number(local.split(':').at(-1));
    return port < FIRST_EPHEMERAL_PORT ? `${protocol} port ${port}` : [];
  });
  const addresses = parseLinks(state)
    .flatMap((link) => link.addr_info)
    .filter(({ protocol, scope }) => protocol !== undefined && scope === 'global');
  return [...new Set(sockets), ...addresses.map(({ local }) => `the address ${local}`)];
}

export function compareBoots(before: BootState, after: BootState): Differences {
  const listLost = (list: (state: Sections) => readonly string[]) => subtract(list(before.state), list(after.state));
  const { deletions, additions } = listObjectCommands(after.state, before.state);
  const network = [
    describeCommands([...listLost(listModuleCommands), ...deletions, ...listLost(listLinkCommands)]),
    compareSysctls(before, after),
    describeCommands(additions),
    compareFirewalls(before.state, after.state),
    compareTables(before.state, after.state),
    describeCommands(listLost(listIpvsSettings)),
  ];
  const programs = [compareUnits(before.state, after.state), describeCommands(listLost(listDaemonCommands))];
  // A program that is missing explains much of the rest.
  const causes = [...programs, ...network].flatMap(({ lost }) => lost);
  return {
    lost: causes.length > 0 ? causes : listLost(listProgramEffects),
    commands: [...network, ...programs].flatMap(({ commands }) => commands),
  };
}
