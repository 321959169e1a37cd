import { VRRP_OWNER_PRIORITY } from '../../core/model/vrrp.ts';
import { formatConfigLocation, type ImportNotes } from '../keepalived/notes.ts';
import { getCommandProgram } from '../keepalived/statements.ts';
import { formatLabDuration } from '../keepalived/time-format.ts';
import { findHighestPriorityMember, type SharedVrrpInstance } from './directors.ts';
import { isProgramAvailable, quoteYamlScalar } from './health.ts';
import type { ImportInput, LineOrigin, NamedVirtualServer } from './input.ts';
import type { Sheet } from './sheet.ts';
import type { InferredTopology } from './topology.ts';
import { formatYamlAddress, formatYamlWeight, quoteIfIpv6 } from './yaml-format.ts';

/** The multicast group of VRRP (RFC 3768 §5.2.2). */
const STANDARD_GROUP = '224.0.0.18';

/** What the lab file has beside its instances. */
interface Read extends Pick<ImportInput, 'directors' | 'programs'> {
  readonly services: readonly NamedVirtualServer[];
  readonly net: InferredTopology;
  readonly notes: ImportNotes;
}

/** Says a VRRP instance with its members, its addresses and what it tracks. */
export function sayInstance(sheet: Sheet, of: Read, shared: SharedVrrpInstance): void {
  const { name, instance, members } = shared;
  const origin: LineOrigin = { kind: 'instance', name };
  const at = (part: string) => ({ ...origin, part });
  const [first] = members;
  const wire = wireOfDevice(of, first?.director, instance.device);
  sheet.say(`  # ${formatConfigLocation(instance.location)}`, origin);
  sheet.say(`  ${name}:`, origin, { location: instance.location, guesses: members.flatMap((m) => m.guess ?? []) });
  sheet.say(`    on: ${wire ?? 'unknown'}`, origin);
  sheet.say(`    id: ${instance.id}`, origin);
  const [advertised] = instance.vips;
  const families = new Set(instance.vips.map((v) => v.address.family));
  // Of both families, the first address decides that of the adverts, if the version is said.
  if (instance.version === 3 || (families.size > 1 && advertised?.address.family === 6))
    sheet.say('    version: 3', origin);
  sheet.say(`    advert: ${formatLabDuration(instance.advertIntervalMs)}`, origin);
  sheet.part(
    at('password'),
    instance.password === undefined ? undefined : `    password: ${JSON.stringify(instance.password)}`,
    instance.location,
  );
  sheet.say(`    priorities: { ${members.map((m) => `${m.director}: ${m.priority}`).join(', ')} }`, origin);
  const moves = of.services.filter((s) => instance.vips.some((v) => v.address.text === s.config.vip.text));
  const plain = instance.vips.filter(
    (v) => v.prefix !== undefined || !moves.some((s) => s.config.vip.text === v.address.text),
  );
  const texts = plain.map((v) =>
    v.prefix === undefined ? formatYamlAddress(v.address) : quoteIfIpv6(`${v.address.text}/${v.prefix}`),
  );
  const isFirst = (s: NamedVirtualServer) => s.config.vip.family === advertised?.address.family;
  const named = [...moves.filter(isFirst), ...moves.filter((s) => !isFirst(s))].map((s) => s.name);
  sheet.say(`    addresses: [${[...named, ...new Set(texts)].join(', ')}]`, origin);
  if (instance.peers.length > 0) sheet.say('    unicast: true', origin);
  else if (instance.group !== undefined && instance.group !== STANDARD_GROUP)
    sheet.say(`    group: ${instance.group}`, origin);
  // State MASTER and priority 255 clear nopreempt, and state MASTER preempt_delay: the best director takes the addresses back.
  const best = findHighestPriorityMember(shared);
  if (!instance.preempt && !best?.instance.startsAsMaster && best?.priority !== VRRP_OWNER_PRIORITY)
    sheet.say('    preempt: false', origin);
  else if (instance.preemptDelayMs > 0 && !best?.instance.startsAsMaster)
    sheet.part(at('preempt'), `    preempt: ${formatLabDuration(instance.preemptDelayMs)}`, instance.location);
  const startup = Math.max(...members.map((m) => m.instance.startupDelayMs));
  if (startup > 0) sheet.part(at('startup'), `    startup: ${formatLabDuration(startup)}`, instance.location);
  if (instance.garpRefreshMs > 0)
    sheet.part(at('refresh'), `    refresh: ${formatLabDuration(instance.garpRefreshMs)}`, instance.location);
  if (instance.sync !== undefined)
    sheet.part(
      at('sync'),
      `    sync: ${quoteYamlScalar(instance.sync.replaceAll(/[^A-Za-z0-9_-]/g, '_'))}`,
      instance.location,
    );
  if (instance.syncDaemon) sheet.part(at('syncdaemon'), '    syncdaemon: true', instance.location);
  if (instance.vmac) sheet.say(`    vmac: ${instance.vmac === 'all' ? 'true' : 'xmit_base'}`, origin);
  if (instance.promote) sheet.part(at('promote'), '    promote: true', instance.location);
  const own = members.flatMap((m) => (m.instance.ipvlan === undefined ? [] : [`${m.director}: ${m.instance.ipvlan}`]));
  if (own.length > 0) sheet.part(at('ipvlan'), `    ipvlan: { ${own.join(', ')} }`, instance.location);
  sayTracks(sheet, of, shared);
}

function wireOfDevice({ net }: Read, director: string | undefined, device: string | undefined): string | undefined {
  const plain = (device ?? 'eth0').replace(/:.*$/, '');
  return net.segments.find((w) => w.devices.get(director ?? '') === plain)?.name;
}

function sayTracks(sheet: Sheet, of: Read, { name, instance, members }: SharedVrrpInstance): void {
  const scripts = of.directors.find((p) => p.name === members[0]?.director)?.config.scripts;
  const said = instance.tracked.flatMap((t, i) => {
    const part = `track:${i}`;
    if (sheet.isDropped({ kind: 'instance', name, part })) return [];
    if (t.kind === 'device') {
      const wire = wireOfDevice(of, members[0]?.director, t.name);
      return wire === undefined
        ? []
        : [{ part, place: t.location, text: `{ segment: ${wire}${formatYamlWeight(t.weight ?? 0)} }` }];
    }
    const script = scripts?.get(t.name);
    const lose = (reason: string) => of.notes.warn(t.location, `tracked script "${t.name}" ${reason}`);
    if (!script) {
      lose('is not defined');
      return [];
    }
    if (!isProgramAvailable(script.command, of.programs)) {
      lose(`runs ${getCommandProgram(script.command)}, which a node does not have; put it beside the configuration`);
      return [];
    }
    const times = (['rise', 'fall'] as const).map((w) => (script[w] > 1 ? `, ${w}: ${script[w]}` : '')).join('');
    return [
      {
        part,
        place: t.location,
        text: `{ script: ${quoteYamlScalar(script.command)}, interval: ${formatLabDuration(script.intervalMs)}${times}${formatYamlWeight(t.weight ?? script.weight)} }`,
      },
    ];
  });
  if (said.length > 0) sheet.say('    track:', { kind: 'instance', name });
  for (const { part, place, text } of said)
    sheet.say(`      - ${text}`, { kind: 'instance', name, part }, { location: place });
}
