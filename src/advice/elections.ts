import type { DirectorConfig, TrackedItemConfig, VrrpInstanceConfig } from '../import/conf.ts';
import { plainDevice } from '../import/device-name.ts';
import { familyOf } from '../model/lookup.ts';
import { OWNER, type VrrpInstance, type VrrpMember, type VrrpTrack } from '../model/vrrp.ts';
import { keyAt, type LintLocation, type LintSubject, valueAt } from './rule.ts';

/** A tracked script or interface that changes a director's priority. */
export interface WeightedTrack {
  readonly what: string;
  /** How much lower the priority is when it fails. */
  readonly drop: number;
  readonly at: LintLocation;
}

/** A setting that must match between directors for them to accept each other's adverts. */
export interface AdvertSetting {
  readonly what: string;
  readonly value: string;
  /** Whether the value must be kept out of messages. */
  readonly secret?: true;
  readonly at: LintLocation;
}

/** A director's VRRP settings, from its custom keepalived.conf or else from the lab file. */
export interface ElectionCandidate {
  readonly node: string;
  /** The effective priority while all tracked items are healthy. */
  readonly priority: number;
  readonly advert: number;
  readonly version: 2 | 3;
  readonly preempt: boolean;
  /** Whether its configuration starts it as master. */
  readonly startsAsMaster: boolean;
  readonly weighed: readonly WeightedTrack[];
  /** Listed in the same order for every director. */
  readonly claims: readonly AdvertSetting[];
  /** The virtual addresses. */
  readonly addresses: readonly string[];
  /** keepalived.conf keywords that the lab file implies but this director's configuration omits. */
  readonly lacks: readonly string[];
  /** Unicast peer addresses. Empty for multicast. */
  readonly peers: readonly string[];
  /** Where each setting is defined. */
  readonly at: Readonly<Record<'instance' | 'priority' | 'advert' | 'preempt' | 'peers' | 'addresses', LintLocation>>;
}

/** The directors of an instance, the highest priority first. */
export interface VrrpElection {
  readonly name: string;
  readonly vrrp: VrrpInstance;
  readonly candidates: readonly ElectionCandidate[];
}

/** Returns one election per VRRP instance. */
export function electionsOf({ lab, confs }: LintSubject): readonly VrrpElection[] {
  return lab.vrrp.map((vrrp) => ({
    name: vrrp.name,
    vrrp,
    candidates: vrrp.members
      .map((member) => {
        const conf = confs.get(member.node);
        const named = conf?.instances.filter((i) => i.name === vrrp.name) ?? [];
        const onDevice = conf?.instances.filter((i) => plainDevice(i.device ?? '') === member.device) ?? [];
        // An IPv4 and an IPv6 instance may have the same id.
        const family = familyOf(vrrp.addresses[0]?.address ?? '');
        const same = (i: VrrpInstanceConfig) => i.id === vrrp.id && i.vips[0]?.address.family === family;
        const own = [...named, ...onDevice].find(same) ?? named[0];
        return conf && own
          ? { ...fromConf(member.node, own, conf), lacks: lackingIn(own, vrrp) }
          : fromLab(vrrp, member);
      })
      .sort((a, b) => b.priority - a.priority),
  }));
}

/** Builds a candidate from the lab file alone. */
export function fromLab(vrrp: VrrpInstance, { node, priority }: VrrpMember): ElectionCandidate {
  const { name, advert, version, preempt, track } = vrrp;
  const path = ['vrrp', name];
  const addresses = vrrp.addresses.map((a) => a.address);
  return {
    node,
    priority,
    advert,
    version,
    preempt,
    startsAsMaster: false,
    weighed: track.flatMap((t, i) =>
      t.weight === 0 ? [] : [{ what: trackWords(t), drop: Math.abs(t.weight), at: valueAt(...path, 'track', i) }],
    ),
    claims: claimsOf({ ...vrrp, family: familyOf(addresses[0] ?? '') }, () => keyAt(...path)),
    addresses,
    lacks: [],
    // Generated configurations always list the correct peers.
    peers: [],
    at: {
      instance: keyAt(...path),
      peers: keyAt(...path, 'unicast'),
      addresses: keyAt(...path, 'addresses'),
      priority: valueAt(...path, 'priorities', node),
      advert: valueAt(...path, 'advert'),
      preempt: keyAt(...path, 'preempt'),
    },
  };
}

function trackWords(track: VrrpTrack): string {
  return 'script' in track ? `the script "${track.script}"` : `the interface on "${track.segment}"`;
}

/** Returns the settings that must match on all directors, with their locations. */
function claimsOf(
  said: Pick<VrrpInstance, 'id' | 'version' | 'unicast'> & {
    readonly password?: string | undefined;
    readonly group?: string | undefined;
    readonly family: 4 | 6;
  },
  at: (word: string) => LintLocation,
): readonly AdvertSetting[] {
  const { id, version, password, unicast, family } = said;
  // A custom group applies only to IPv4 (vrrp_mcast_group4).
  const group = family === 6 ? 'ff02::12' : (said.group ?? '224.0.0.18');
  return [
    { what: 'virtual_router_id', value: String(id), at: at('virtual_router_id') },
    { what: 'version', value: String(version), at: at('version') },
    // Only version 2 adverts carry a password.
    { what: 'auth_pass', value: version === 2 ? (password ?? '') : '', secret: true, at: at('authentication') },
    {
      what: 'advert destination',
      value: unicast ? 'unicast' : `multicast to ${group}`,
      at: at('unicast_peer'),
    },
  ];
}

/** Lists the keywords that the lab file implies but the configuration omits. */
function lackingIn(own: VrrpInstanceConfig, vrrp: VrrpInstance): readonly string[] {
  const words: readonly (readonly [string, unknown, unknown])[] = [
    ['use_vmac', vrrp.vmac, own.vmac],
    ['lvs_sync_daemon', vrrp.syncDaemon, own.syncDaemon],
    ['a vrrp_sync_group', vrrp.sync, own.sync],
    ['preempt_delay', vrrp.preemptDelay > 0, own.preemptDelay > 0],
    ['track_script', vrrp.track.some((t) => 'script' in t), own.tracked.some((t) => t.kind === 'script')],
    ['track_interface', vrrp.track.some((t) => 'segment' in t), own.tracked.some((t) => t.kind === 'device')],
    ['promote_secondaries', vrrp.promote, own.promote],
    ['garp_master_refresh', vrrp.refresh > 0, own.refresh > 0],
  ];
  return words.flatMap(([word, meant, there]) => (meant && !there ? [word] : []));
}

function fromConf(
  node: string,
  own: VrrpInstanceConfig,
  { scripts }: DirectorConfig,
): Omit<ElectionCandidate, 'lacks'> {
  const at = (word: string): LintLocation => ({ place: own.places.get(word) ?? own.place });
  const family = own.vips[0]?.address.family ?? 4;
  // keepalived automatically uses version 3 for IPv6.
  const version = family === 6 ? 3 : (own.version ?? 2);
  const weightOf = ({ kind, name, weight }: TrackedItemConfig) =>
    weight ?? (kind === 'script' ? (scripts.get(name)?.weight ?? 0) : 0);
  const gained = own.tracked.reduce((sum, t) => sum + Math.max(0, weightOf(t)), 0);
  return {
    node,
    priority: own.priority === OWNER ? OWNER : Math.min(own.priority + gained, OWNER - 1),
    advert: own.advert,
    version,
    preempt: own.preempt,
    startsAsMaster: own.master,
    weighed: own.tracked.flatMap((tracked) => {
      const { kind, name, place } = tracked;
      // A positive weight applies while healthy, so a failure lowers the priority by the same amount
      // (keepalived.conf(5)).
      const drop = Math.abs(weightOf(tracked));
      const what = kind === 'script' ? `script "${name}"` : `interface "${name}"`;
      return drop === 0 ? [] : [{ what, drop, at: { place } }];
    }),
    claims: claimsOf({ ...own, version, family, unicast: own.peers.length > 0 }, at),
    addresses: own.vips.map((v) => v.address.text),
    peers: own.peers.map(({ address }) => address.text),
    at: {
      instance: { place: own.place },
      priority: at('priority'),
      advert: at('advert_int'),
      preempt: at('nopreempt'),
      peers: at('unicast_peer'),
      addresses: at('virtual_ipaddress'),
    },
  };
}
