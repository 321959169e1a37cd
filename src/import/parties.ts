import { type Address, isLinkLocal, isLoopback } from '../net/cidr.ts';
import type { DirectorConfig, VirtualServerConfig, VrrpInstanceConfig } from './conf.ts';
import { plainDevice } from './device-name.ts';
import type { MachineFacts } from './facts.ts';
import { freeNode } from './hosts.ts';
import type { ImportNotes } from './notes.ts';

/** A director in the imported lab, either from a configuration or inferred from a peer list. */
export interface ImportedDirector {
  readonly name: string;
  /** A peer without a configuration shares that of the director that lists it. */
  readonly director: DirectorConfig;
  /** Whether the lab generates this director's keepalived.conf. */
  readonly generated: boolean;
  readonly machine: MachineFacts | undefined;
  /** The director's addresses and their devices, inferred from its configuration or those of its peers. */
  readonly own: readonly { readonly address: Address; readonly dev: string }[];
}

/** A VRRP instance and its member directors. */
export interface SharedVrrpInstance {
  readonly name: string;
  readonly instance: VrrpInstanceConfig;
  readonly members: readonly {
    readonly party: string;
    readonly priority: number;
    readonly instance: VrrpInstanceConfig;
    readonly guess: string | undefined;
  }[];
}

/** Returns the member with the highest priority. The first one wins a tie. */
export function bestMember({ members }: SharedVrrpInstance): SharedVrrpInstance['members'][number] | undefined {
  return members.toSorted((a, b) => b.priority - a.priority)[0];
}

/**
 * Returns an address that a client can probe to find the master when there are no services: the first floating address
 * on which the directors respond.
 */
export function heldBy({ instance, members }: SharedVrrpInstance): Address | undefined {
  if (members.length < 2 || instance.drops) return undefined;
  return instance.vips.find((v) => v.dev !== 'lo' && !isLinkLocal(v.address))?.address;
}

/**
 * Returns whether each director forwards a service to a different single server, presumably itself. This is common for
 * database pairs, where keepalived monitors only the local instance.
 */
export function isLocalAlone(
  directors: readonly DirectorConfig[],
  { vip, port, protocol }: VirtualServerConfig,
): boolean {
  const own = directors.map((d) =>
    d.services
      .filter((s) => s.vip.text === vip.text && s.port === port && s.protocol === protocol)
      .flatMap((s) => s.reals),
  );
  const machines = own.flat().map((r) => r.address.text);
  return own.length > 1 && own.every((reals) => reals.length === 1) && new Set(machines).size === own.length;
}

/** Returns an instance's device, without any alias suffix. */
export function deviceOf({ device }: Pick<VrrpInstanceConfig, 'device'>): string {
  return plainDevice(device ?? 'eth0');
}

/** Returns whether two instances of different directors are the same one. */
function isSame(a: VrrpInstanceConfig, b: VrrpInstanceConfig): boolean {
  return (
    a.id === b.id && (a.name === b.name || a.vips.some((v) => b.vips.some((w) => w.address.text === v.address.text)))
  );
}

/** Returns the directors of the lab: one for each configuration, and one for each peer that has none. */
export function partiesOf(
  directors: readonly DirectorConfig[],
  machines: readonly MachineFacts[],
): readonly ImportedDirector[] {
  const taken = new Set(directors.flatMap((d) => d.host ?? []));
  const nameOf = ({ host }: DirectorConfig, i: number) => {
    if (host !== undefined) return host;
    const name = freeNode(taken, i + 1);
    taken.add(name);
    return name;
  };
  const own = directors.map((d) => ownOf(d, directors));
  const free = [...machines];
  const parties = directors.map((director, i): ImportedDirector => {
    const name = nameOf(director, i);
    const mine = own[i] ?? [];
    const machine =
      free.find((m) => m.addresses.some((a) => mine.some((o) => o.address.text === a.address.text))) ??
      free.find((m) => m.name === name || m.name === director.host || director.file.includes(m.name)) ??
      (directors.length === 1 ? free.find((m) => !isServer(m, directors)) : undefined);
    if (machine) free.splice(free.indexOf(machine), 1);
    const addresses = [...mine, ...(machine?.addresses ?? [])].map((a) => a.address);
    const itself = withOwnAddress(director, addresses);
    return {
      name,
      director: itself,
      generated: director.readBy !== undefined || director.file === '',
      machine,
      own: mine,
    };
  });
  return [
    ...parties,
    ...strangers(
      parties.map((p) => p.director),
      parties,
      free,
    ),
  ];
}

/** Replaces real servers at 127.0.0.1 or ::1 with the director's address. */
function withOwnAddress(director: DirectorConfig, addresses: readonly Address[]): DirectorConfig {
  const services = director.services.map((service) => {
    const own = addresses.find((a) => a.family === service.vip.family);
    if (!own || !service.reals.some((r) => isLoopback(r.address))) return service;
    const reals = service.reals.map((r) => (isLoopback(r.address) ? { ...r, address: own } : r));
    return { ...service, reals, beyond: undefined };
  });
  return { ...director, services };
}

function isServer(machine: MachineFacts, directors: readonly DirectorConfig[]): boolean {
  return directors.some((d) =>
    d.services.some((s) => s.reals.some((r) => machine.addresses.some((a) => a.address.text === r.address.text))),
  );
}

/**
 * Infers a director's addresses from its source address setting, or else from the one address that all of its peers
 * list.
 */
function ownOf(director: DirectorConfig, all: readonly DirectorConfig[]): ImportedDirector['own'] {
  return director.instances.flatMap((instance) => {
    const dev = deviceOf(instance);
    if (instance.source) return [{ address: instance.source, dev }];
    const others = all.filter((d) => d !== director).flatMap((d) => d.instances.filter((i) => isSame(i, instance)));
    const named = (others[0]?.peers ?? []).filter(
      ({ address }) =>
        others.every((o) => o.peers.some((p) => p.address.text === address.text)) &&
        !instance.peers.some((p) => p.address.text === address.text),
    );
    const [only, second] = named;
    return only && !second ? [{ address: only.address, dev }] : [];
  });
}

/**
 * Creates a director for each peer without a configuration. The nth peer of every instance is assumed to be the same
 * machine.
 */
function strangers(
  directors: readonly DirectorConfig[],
  parties: readonly ImportedDirector[],
  machines: readonly MachineFacts[],
): readonly ImportedDirector[] {
  const known = new Set(parties.flatMap((p) => [...p.own, ...(p.machine?.addresses ?? [])].map((o) => o.address.text)));
  const [first] = directors;
  if (!first || directors.length > 1) return [];
  const rows = first.instances.map((instance) => ({
    dev: deviceOf(instance),
    peers: instance.peers.filter((p) => !known.has(p.address.text)),
  }));
  const count = Math.max(0, ...rows.map((r) => r.peers.length));
  const taken = new Set(parties.map((p) => p.name));
  return Array.from({ length: count }, (_, k): ImportedDirector => {
    const own = rows.flatMap(({ dev, peers }) => (peers[k] ? [{ address: peers[k].address, dev }] : []));
    const machine = machines.find((m) => m.addresses.some((a) => own.some((o) => o.address.text === a.address.text)));
    const name = freeNode(taken, k + 2);
    taken.add(name);
    return { name, director: first, generated: true, machine, own };
  });
}

/** Returns the VRRP instances of the lab, each with its members. */
export function sharedOf(parties: readonly ImportedDirector[], notes: ImportNotes): readonly SharedVrrpInstance[] {
  const shared: { name: string; instance: VrrpInstanceConfig; members: SharedVrrpInstance['members'][number][] }[] = [];
  for (const party of parties.filter((p) => p.director.file !== '' && !isUnconfigured(p, parties)))
    for (const instance of party.director.instances) {
      const known = shared.find((s) => isSame(s.instance, instance) && !s.members.some((m) => m.party === party.name));
      const member = { party: party.name, priority: instance.priority, instance, guess: undefined };
      if (known) {
        reportDifferences(known.instance, instance, notes);
        known.members.push(member);
      } else shared.push({ name: freeName(instance.name, shared), instance, members: [member] });
    }
  const peers = parties.filter((p) => isUnconfigured(p, parties));
  for (const { instance, members } of shared) {
    // With nopreempt, every director starts as BACKUP.
    const first = instance.master || !instance.preempt;
    for (const [k, peer] of peers.entries()) {
      const step = 10 * (k + 1);
      const priority = first ? Math.max(1, instance.priority - step) : Math.min(254, instance.priority + step);
      const backupReason = instance.preempt ? 'starts as BACKUP' : 'has nopreempt';
      const start = instance.master ? 'starts as MASTER' : backupReason;
      const guess = `${peer.name} has priority ${priority}: its configuration was not provided, and the imported director ${start}`;
      members.push({ party: peer.name, priority, instance, guess });
    }
  }
  return shared;
}

/** Returns whether a director is a peer without a configuration. */
export function isUnconfigured(party: ImportedDirector, parties: readonly ImportedDirector[]): boolean {
  return parties.some(
    (p) => p !== party && p.director === party.director && parties.indexOf(p) < parties.indexOf(party),
  );
}

function freeName(name: string, shared: readonly { readonly name: string }[]): string {
  const plain = name.replaceAll(/[^A-Za-z0-9_-]/g, '_').slice(0, 28);
  const whole = /^[A-Za-z]/.test(plain) ? plain : `VI_${plain}`.slice(0, 28);
  for (let n = 1; ; n++) {
    const tried = n === 1 ? whole : `${whole}_${n}`;
    if (!shared.some((s) => s.name === tried)) return tried;
  }
}

/** Warns about instance settings that differ between two directors, because the lab has only one value for each. */
function reportDifferences(a: VrrpInstanceConfig, b: VrrpInstanceConfig, notes: ImportNotes): void {
  const differ = (what: string, one: unknown, other: unknown) => {
    if (one !== other)
      notes.lose(
        b.place,
        `instance "${b.name}": ${what} differs between the directors (${String(one)} and ${String(other)}); using ${String(one)}`,
      );
  };
  differ('advert_int', a.advert / 1000, b.advert / 1000);
  differ('version', a.version ?? 2, b.version ?? 2);
  if (a.password !== b.password)
    notes.lose(b.place, `instance "${b.name}": auth_pass differs between the directors; the lab uses the first`);
  differ('nopreempt', !a.preempt, !b.preempt);
  const texts = (i: VrrpInstanceConfig) =>
    i.vips
      .map((v) => v.address.text)
      .sort()
      .join(', ');
  differ('virtual_ipaddress', texts(a), texts(b));
}
