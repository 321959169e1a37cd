import { VRRP_OWNER_PRIORITY } from '../model/vrrp.ts';
import type { ImportInput, LineOrigin, NamedVirtualServer } from './given.ts';
import { isProgramAvailable, quoteYamlScalar } from './health.ts';
import { formatConfigLocation, type ImportNotes } from './notes.ts';
import { findHighestPriorityMember, type SharedVrrpInstance } from './parties.ts';
import type { Sheet } from './sheet.ts';
import { getCommandProgram } from './statements.ts';
import { formatYamlAddress, formatYamlWeight, quoteIfIpv6 } from './texts.ts';
import { formatLabDuration } from './time-format.ts';
import type { InferredTopology } from './topology.ts';

/** The multicast group of VRRP (RFC 3768 §5.2.2). */
const STANDARD_GROUP = '224.0.0.18';

/** What the lab file has beside its instances. */
interface Read extends Pick<ImportInput, 'parties' | 'programs'> {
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
  const wire = wireOfDevice(of, first?.party, instance.device);
  sheet.say(`  # ${formatConfigLocation(instance.place)}`, origin);
  sheet.say(`  ${name}:`, origin, { place: instance.place, guesses: members.flatMap((m) => m.guess ?? []) });
  sheet.say(`    on: ${wire ?? 'unknown'}`, origin);
  sheet.say(`    id: ${instance.id}`, origin);
  const [advertised] = instance.vips;
  const families = new Set(instance.vips.map((v) => v.address.family));
  // Of both families, the first address decides that of the adverts, if the version is said.
  if (instance.version === 3 || (families.size > 1 && advertised?.address.family === 6))
    sheet.say('    version: 3', origin);
  sheet.say(`    advert: ${formatLabDuration(instance.advert)}`, origin);
  sheet.part(
    at('password'),
    instance.password === undefined ? undefined : `    password: ${JSON.stringify(instance.password)}`,
    instance.place,
  );
  sheet.say(`    priorities: { ${members.map((m) => `${m.party}: ${m.priority}`).join(', ')} }`, origin);
  const moves = of.services.filter((s) => instance.vips.some((v) => v.address.text === s.virtual.vip.text));
  const plain = instance.vips.filter(
    (v) => v.prefix !== undefined || !moves.some((s) => s.virtual.vip.text === v.address.text),
  );
  const texts = plain.map((v) =>
    v.prefix === undefined ? formatYamlAddress(v.address) : quoteIfIpv6(`${v.address.text}/${v.prefix}`),
  );
  const isFirst = (s: NamedVirtualServer) => s.virtual.vip.family === advertised?.address.family;
  const named = [...moves.filter(isFirst), ...moves.filter((s) => !isFirst(s))].map((s) => s.name);
  sheet.say(`    addresses: [${[...named, ...new Set(texts)].join(', ')}]`, origin);
  if (instance.peers.length > 0) sheet.say('    unicast: true', origin);
  else if (instance.group !== undefined && instance.group !== STANDARD_GROUP)
    sheet.say(`    group: ${instance.group}`, origin);
  // State MASTER and priority 255 clear nopreempt, and state MASTER preempt_delay: the best director takes the addresses back.
  const best = findHighestPriorityMember(shared);
  if (!instance.preempt && !best?.instance.master && best?.priority !== VRRP_OWNER_PRIORITY)
    sheet.say('    preempt: false', origin);
  else if (instance.preemptDelay > 0 && !best?.instance.master)
    sheet.part(at('preempt'), `    preempt: ${formatLabDuration(instance.preemptDelay)}`, instance.place);
  const startup = Math.max(...members.map((m) => m.instance.startupDelay));
  if (startup > 0) sheet.part(at('startup'), `    startup: ${formatLabDuration(startup)}`, instance.place);
  if (instance.refresh > 0)
    sheet.part(at('refresh'), `    refresh: ${formatLabDuration(instance.refresh)}`, instance.place);
  if (instance.sync !== undefined)
    sheet.part(
      at('sync'),
      `    sync: ${quoteYamlScalar(instance.sync.replaceAll(/[^A-Za-z0-9_-]/g, '_'))}`,
      instance.place,
    );
  if (instance.syncDaemon) sheet.part(at('syncdaemon'), '    syncdaemon: true', instance.place);
  if (instance.vmac) sheet.say(`    vmac: ${instance.vmac === 'all' ? 'true' : 'xmit_base'}`, origin);
  if (instance.promote) sheet.part(at('promote'), '    promote: true', instance.place);
  const own = members.flatMap((m) => (m.instance.ipvlan === undefined ? [] : [`${m.party}: ${m.instance.ipvlan}`]));
  if (own.length > 0) sheet.part(at('ipvlan'), `    ipvlan: { ${own.join(', ')} }`, instance.place);
  sayTracks(sheet, of, shared);
}

function wireOfDevice({ net }: Read, director: string | undefined, device: string | undefined): string | undefined {
  const plain = (device ?? 'eth0').replace(/:.*$/, '');
  return net.wires.find((w) => w.devices.get(director ?? '') === plain)?.name;
}

function sayTracks(sheet: Sheet, of: Read, { name, instance, members }: SharedVrrpInstance): void {
  const scripts = of.parties.find((p) => p.name === members[0]?.party)?.director.scripts;
  const said = instance.tracked.flatMap((t, i) => {
    const part = `track:${i}`;
    if (sheet.isDropped({ kind: 'instance', name, part })) return [];
    if (t.kind === 'device') {
      const wire = wireOfDevice(of, members[0]?.party, t.name);
      return wire === undefined
        ? []
        : [{ part, place: t.place, text: `{ segment: ${wire}${formatYamlWeight(t.weight ?? 0)} }` }];
    }
    const script = scripts?.get(t.name);
    const lose = (reason: string) => of.notes.lose(t.place, `tracked script "${t.name}" ${reason}`);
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
        place: t.place,
        text: `{ script: ${quoteYamlScalar(script.command)}, interval: ${formatLabDuration(script.every)}${times}${formatYamlWeight(t.weight ?? script.weight)} }`,
      },
    ];
  });
  if (said.length > 0) sheet.say('    track:', { kind: 'instance', name });
  for (const { part, place, text } of said) sheet.say(`      - ${text}`, { kind: 'instance', name, part }, { place });
}
