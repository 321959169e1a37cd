import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { type Address, isLinkLocal, isLoopback, parseAddress, parseSubnet, type Subnet } from '../../core/net/cidr.ts';
import { IMPORT_LIMITS } from '../keepalived/files.ts';
import { type FirewallMark, parseFirewallMarks } from '../keepalived/marks.ts';
import type { ImportNotes } from '../keepalived/notes.ts';
import { readFileSafely } from '../safe-read.ts';

/** A machine's addresses, routes and firewall marks. */
export interface MachineFacts {
  readonly name: string;
  readonly addresses: readonly { readonly address: Address; readonly prefix: number; readonly dev: string }[];
  readonly routes: readonly { readonly to: string; readonly via: Address }[];
  /** The destinations of routes without a gateway. */
  readonly onLink: readonly Subnet[];
  readonly marks: readonly FirewallMark[];
}

/** File name parts that describe the content rather than the machine. */
const CONTENT_SUFFIX =
  /^(ip|ip4|ip6|4|6|a|r|j|addr|addrs|address|addresses|route|routes|show|list|json|txt|out|log|iptables|ip6tables|save|nft|nftables|ruleset|rules|firewall|mangle|sh|conf)$/;

/**
 * Reads a folder of `ip addr` and `ip route` output (text or JSON) and firewall rules. Each file or subfolder name
 * starts with the machine's name: `lb1.txt`, `lb1-addr.json`, `lb1/route`.
 */
export function readMachineFacts(folder: string, notes: ImportNotes): readonly MachineFacts[] {
  const machines = new Map<string, NetworkFacts & { marks: FirewallMark[] }>();
  for (const { machine, file } of listFactFiles(folder, notes)) {
    const result = readFileSafely(file, { rootDir: undefined, maxBytes: IMPORT_LIMITS.bytes });
    if (result.ok) notes.addInput(file, result.value.bytes.toString());
    if (!result.ok) {
      notes.addFileError(file, result.error);
      continue;
    }
    const facts = machines.get(machine) ?? { addresses: [], routes: [], onLink: [], marks: [] };
    machines.set(machine, facts);
    const text = result.value.bytes.toString('utf8');
    const marks = parseFirewallMarks(text, (line, reason) => notes.warn({ file, line }, reason));
    facts.marks.push(...marks);
    const parsed = /^\s*\[/.test(text) ? parseIpJson(text) : parseIpText(text);
    if (marks.length + (parsed?.addresses.length ?? 0) + (parsed?.routes.length ?? 0) === 0)
      notes.warn(
        { file, line: 1 },
        'this file contains no addresses, gateway routes or destination-based firewall marks (expected the output of ip addr, ip route, iptables-save or nft list ruleset)',
      );
    facts.addresses.push(
      ...(parsed?.addresses ?? []).filter((f) => !facts.addresses.some((o) => o.address.text === f.address.text)),
    );
    facts.routes.push(...(parsed?.routes ?? []));
    facts.onLink.push(...(parsed?.onLink ?? []));
  }
  return [...machines].map(([name, parsed]) => ({ name, ...parsed }));
}

function listFactFiles(
  folder: string,
  notes: ImportNotes,
): readonly { readonly machine: string; readonly file: string }[] {
  try {
    return readdirSync(folder, { withFileTypes: true })
      .slice(0, IMPORT_LIMITS.files)
      .sort((a, b) => a.name.localeCompare(b.name))
      .flatMap((entry) =>
        entry.isDirectory()
          ? readdirSync(join(folder, entry.name))
              .slice(0, IMPORT_LIMITS.files)
              .map((name) => ({ machine: entry.name, file: join(folder, entry.name, name) }))
          : [{ machine: getMachineName(entry.name), file: join(folder, entry.name) }],
      );
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    notes.addFileError(folder, describeFolderError(code));
    return [];
  }
}

function describeFolderError(code: string | undefined): string {
  if (code === 'ENOENT') return 'does not exist';
  if (code === 'ENOTDIR') return 'is not a folder';
  return 'cannot be read';
}

function getMachineName(name: string): string {
  const parts = name.split(/([-_.])/);
  let end = parts.length;
  while (end > 2 && CONTENT_SUFFIX.test(parts[end - 1] ?? '')) end -= 2;
  return parts.slice(0, end).join('');
}

type NetworkFacts = { [K in 'addresses' | 'routes' | 'onLink']: MachineFacts[K][number][] };

/** Parses the destination of a route as `ip route` prints it: `default`, a subnet, or a single address. */
export function parseRouteDestination(text: string, family: 4 | 6 = 4): Subnet | undefined {
  if (text === 'default') return parseSubnet(family === 4 ? '0.0.0.0/0' : '::/0');
  return parseSubnet(text.includes('/') ? text : `${text}/${text.includes(':') ? 128 : 32}`);
}

function isUsable(address: Address, dev: string): boolean {
  return dev !== 'lo' && !isLoopback(address) && !isLinkLocal(address);
}

/** Reads `ip addr`, `ip -o addr`, `ip -br addr` and `ip route` (ip-address(8), ip-route(8)). */
function parseIpText(text: string): NetworkFacts {
  const { addresses, routes, onLink }: NetworkFacts = { addresses: [], routes: [], onLink: [] };
  let dev = '';
  for (const line of text.split('\n')) {
    const head = /^\d+: ([^\s:@]+)(?:@\S+)?:?\s/.exec(line);
    const brief = /^([A-Za-z][^\s@]*)(?:@\S+)?\s+(?:UP|DOWN|UNKNOWN)\s+(.*)$/.exec(line);
    if (head?.[1]) dev = head[1];
    const cidrs = brief ? (brief[2] ?? '').split(/\s+/) : [...line.matchAll(/\binet6? (\S+)/g)].map((m) => m[1] ?? '');
    for (const cidr of cidrs) {
      const subnet = parseSubnet(cidr);
      const device = brief?.[1] ?? dev;
      if (subnet && isUsable(subnet.address, device))
        addresses.push({ address: subnet.address, prefix: subnet.prefix, dev: device });
    }
    const [, to, via] = /^(default|[0-9a-f.:]+(?:\/\d+)?) via (\S+)/.exec(line.trim()) ?? [];
    const gateway = parseAddress(via ?? '');
    if (to !== undefined && gateway && !isLinkLocal(gateway)) routes.push({ to, via: gateway });
    const neighbours = parseRouteDestination(/^(\S+) dev /.exec(line.trim())?.[1] ?? '');
    if (neighbours) onLink.push(neighbours);
  }
  return { addresses, routes, onLink };
}

/** Reads `ip -j addr` and `ip -j route`. */
function parseIpJson(text: string): NetworkFacts | undefined {
  let rows: unknown;
  try {
    rows = JSON.parse(text);
  } catch {
    return undefined;
  }
  const parsed: NetworkFacts = { addresses: [], routes: [], onLink: [] };
  for (const row of Array.isArray(rows) ? (rows as unknown[]) : []) {
    const { ifname, addr_info, dst, gateway } = (row ?? {}) as Record<string, unknown>;
    for (const info of Array.isArray(addr_info) ? (addr_info as unknown[]) : []) {
      const { local, prefixlen } = (info ?? {}) as Record<string, unknown>;
      const subnet = parseSubnet(`${String(local)}/${String(prefixlen)}`);
      const dev = String(ifname).split('@')[0] ?? '';
      if (subnet && isUsable(subnet.address, dev))
        parsed.addresses.push({ address: subnet.address, prefix: subnet.prefix, dev });
    }
    const via = parseAddress(typeof gateway === 'string' ? gateway : '');
    if (typeof dst === 'string' && via && !isLinkLocal(via)) parsed.routes.push({ to: dst, via });
    const neighbours = typeof dst === 'string' && gateway === undefined && parseRouteDestination(dst);
    if (neighbours) parsed.onLink.push(neighbours);
  }
  return parsed;
}
