import { counted } from '../counted.ts';
import { modeNamed } from '../drivers/methods.ts';
import { takeFile } from '../lab/take.ts';
import { found } from '../model/lookup.ts';
import { type Address, parseAddress } from '../net/cidr.ts';
import type { DirectorConfig, RealServerConfig, VirtualServerConfig } from './conf.ts';
import { realFolder } from './files.ts';
import { IMPORT_LIMITS } from './limits.ts';
import { type FirewallMark, MARK_UNKNOWN, MARKS_ALL, portsMarked } from './marks.ts';
import type { ImportNotes } from './notes.ts';
import { DUPLICATES, isDuplicate } from './omissions.ts';
import { limitOf, TOO_FEW } from './read-service.ts';
import { ruleLines } from './rule-lines.ts';
import type { ConfigLocation } from './source-location.ts';
import { tunnelBy } from './tunnels.ts';
import { tokensOf, withoutComment } from './words.ts';

/** Matches a rule that adds a service or real server, in `ipvsadm-save` output or a script. */
const RULE = /^(?:\S*ipvsadm\s+)?(-A|--add-service|-a|--add-server|--add-laddr)\s/;
/** ipvsadm(8) defaults to direct routing (-g). */
const STANDARD_MODE = found(modeNamed('-g'), 'mode of ipvsadm -g');

/** Distinguishes ipvsadm rules from a keepalived.conf. */
export function holdsRules(text: string): boolean {
  const lines = ruleLines(text.split('\n', 200).join('\n'));
  return (
    lines.some((line) => RULE.test(line.text)) &&
    !lines.some((line) => /^(virtual_server|vrrp_instance|global_defs)\b/.test(line.text))
  );
}

/** Returns undefined if the file is unreadable. The error is reported later, when the file is parsed. */
export function beginningOf(file: string, { allowOutside }: { readonly allowOutside: boolean }): string | undefined {
  const taken = takeFile(file, { within: allowOutside ? undefined : realFolder(file), most: IMPORT_LIMITS.bytes });
  return taken.ok ? taken.value.bytes.toString('utf8') : undefined;
}

interface PendingService extends Omit<VirtualServerConfig, 'reals' | 'mode'> {
  readonly reals: RealServerConfig[];
}

/** A key maps to several services if it is a firewall mark that covers several endpoints. */
type ServicesByKey = Map<string, readonly PendingService[]>;

/**
 * Reads a director from `ipvsadm-save -n`, `ipvsadm -Sn` or `ipvsadm -Ln` output, or from a list or script of ipvsadm
 * commands.
 */
export function readRules(
  file: string,
  text: string,
  marks: readonly FirewallMark[],
  notes: ImportNotes,
): DirectorConfig {
  const services: ServicesByKey = new Map();
  const lips: Address[] = [];
  const others: { readonly place: ConfigLocation; readonly line: string }[] = [];
  for (const { line: number, text: command } of ruleLines(text)) {
    const place = { file, line: number };
    const line = withoutComment(command).trim();
    const [, verb] = RULE.exec(line) ?? [];
    const words = tokensOf(line).tokens.flatMap((t) => ('word' in t ? [t.word] : []));
    if (verb === undefined) {
      if (line !== '') others.push({ place, line });
    } else if (verb === '-A' || verb === '--add-service') addService(words, place, { services, marks }, notes);
    else if (verb === '--add-laddr') {
      const lip = parseAddress(after(words, '-z', '--laddr') ?? '');
      if (lip && !lips.some((l) => l.text === lip.text)) lips.push(lip);
    } else addReal(words, place, services, notes);
  }
  const [first, ...more] = others;
  if (first)
    notes.lose(
      first.place,
      more.length === 0
        ? `ignored "${first.line.slice(0, 60)}": it does not add a service or real server`
        : `ignored "${first.line.slice(0, 60)}" and ${counted(more.length, 'more line')}: they do not add a service or real server`,
    );
  return {
    file,
    instances: [],
    marks: [],
    // IPVS stores the method per real server, so use the first server's method for the service.
    services: [...services.values()]
      .flat()
      .map((service) => ({ ...service, mode: service.reals[0]?.mode ?? STANDARD_MODE })),
    scripts: new Map(),
    statics: [],
    gateways: [],
    lips,
    programs: [],
    readBy: undefined,
  };
}

function after(words: readonly string[], ...options: readonly string[]): string | undefined {
  const at = words.findIndex((w) => options.includes(w));
  return at < 0 ? undefined : words[at + 1];
}

function pointOf(text: string): { readonly address: Address; readonly port: number } | undefined {
  const [, six, four, port] = /^(?:\[([^\]]+)\]|([^:]+)|[0-9a-f:]+)(?::(\d+))?$/i.exec(text) ?? [];
  const address = parseAddress(six ?? four ?? text);
  return address && { address, port: Number(port ?? 0) };
}

/** Extracts the key that links a service to its real server rules. */
function keyOf(
  words: readonly string[],
): { readonly key: string; readonly at: string; readonly protocol: string } | undefined {
  for (const [protocol, options] of [
    ['tcp', ['-t', '--tcp-service']],
    ['udp', ['-u', '--udp-service']],
    ['sctp', ['--sctp-service']],
    ['mark', ['-f', '--fwmark-service']],
  ] as const) {
    const at = after(words, ...options);
    if (at !== undefined) return { key: `${protocol} ${at}`, at, protocol };
  }
  return undefined;
}

/** Returns a service's address and port, or the endpoints that its firewall mark covers. */
function pointsOf(
  { at, protocol }: NonNullable<ReturnType<typeof keyOf>>,
  marks: readonly FirewallMark[],
): readonly Pick<PendingService, 'vip' | 'port' | 'protocol' | 'mark'>[] {
  if (protocol === 'mark') return portsMarked(marks, Number(at), { port: undefined, protocol: undefined });
  const point = pointOf(at);
  return point ? [{ vip: point.address, port: point.port, protocol, mark: undefined }] : [];
}

function addService(
  words: readonly string[],
  place: ConfigLocation,
  { services, marks }: { readonly services: ServicesByKey; readonly marks: readonly FirewallMark[] },
  notes: ImportNotes,
): void {
  const found = keyOf(words);
  const points = found ? pointsOf(found, marks) : [];
  if (!found || points.length === 0) {
    const markReason = marks.some((m) => m.mark === Number(found?.at)) ? MARKS_ALL : MARK_UNKNOWN;
    const why = found?.protocol === 'mark' ? markReason : 'expected a numeric -t ADDRESS:PORT (use ipvsadm-save -n)';
    notes.lose(place, `${words.join(' ')} was not imported: ${why}`);
    return;
  }
  const persistent = words.findIndex((w) => w === '-p' || w === '--persistent');
  const time = Number(words[persistent + 1]);
  const mask = parseAddress(after(words, '-M', '--netmask') ?? '');
  const flags = (after(words, '-b', '--sched-flags') ?? '').split(',').filter((f) => f !== '');
  const has = (flag: string) => flags.some((f) => f === `sh-${flag}` || f === `mh-${flag}`);
  const other = flags.find((f) => !/^[sm]h-(port|fallback)$/.test(f));
  if (other !== undefined) notes.lose(place, `${other} was not imported: lab files do not support this flag yet`);
  if (words.includes('--pe')) notes.lose(place, '--pe was not imported: the lab identifies connections by address');
  const common = {
    place,
    scheduler: after(words, '-s', '--scheduler') ?? 'wlc',
    hashesPort: has('port'),
    fallsBack: has('fallback'),
    persistence:
      persistent < 0
        ? undefined
        : {
            time: 1000 * (Number.isInteger(time) ? time : 360),
            mask: mask?.value.toString(2).replaceAll('0', '').length,
          },
    ops: words.includes('-o') || words.includes('--ops'),
    every: 0,
    quorum: undefined,
    hysteresis: undefined,
    alpha: false,
    suspends: undefined,
    omega: false,
    sorry: undefined,
    unsupported: [],
    beyond: undefined,
  };
  services.set(
    found.key,
    points.map(({ vip, port, protocol, mark }) => ({ ...common, vip, port, protocol, mark, reals: [] })),
  );
}

function addReal(words: readonly string[], place: ConfigLocation, services: ServicesByKey, notes: ImportNotes): void {
  const found = keyOf(words);
  const all = services.get(found?.key ?? '');
  const point = pointOf(after(words, '-r', '--real-server') ?? '');
  if (!all || !point) {
    notes.lose(
      place,
      `${words.join(' ')}: ${all ? 'the real server is not an IP address' : 'its service was not imported'}`,
    );
    return;
  }
  const weight = Number(after(words, '-w', '--weight') ?? 1);
  const [upper, lower] = [after(words, '-x', '--u-threshold'), after(words, '-y', '--l-threshold')].map((w) =>
    Number(w ?? 0),
  );
  const limit = limitOf(upper, lower);
  if (upper && !limit) notes.lose(place, `-x ${upper} was not imported: ${TOO_FEW}`);
  const real = {
    at: { words, place, until: place.line },
    address: point.address,
    written: point.port,
    weight: Number.isInteger(weight) ? weight : 1,
    limit,
    inhibit: false,
    checkers: [],
    tunnel: tunnelBy(
      after(words, '--tun-type'),
      after(words, '--tun-port'),
      words.find((w) => w.endsWith('csum'))?.replace('--tun-', ''),
    ),
    mode: words.map(modeNamed).find((m) => m !== undefined) ?? STANDARD_MODE,
  };
  const portOf = (service: { readonly port: number }) => (point.port === 0 ? service.port : point.port);
  if (all.some((service) => service.reals.some((r) => isDuplicate(r, { ...real, port: portOf(service) })))) {
    notes.lose(place, `${words.join(' ')} was not imported: ${DUPLICATES} (${point.address.text})`);
    return;
  }
  for (const service of all) service.reals.push({ ...real, port: portOf(service) });
}
