import type { DirectorConfig, TrackedItemConfig, VrrpInstanceConfig } from '../import/conf.ts';
import { stripDeviceAlias } from '../import/device-name.ts';
import { getAddressFamily } from '../model/lookup.ts';
import { VRRP_OWNER_PRIORITY, type VrrpInstance, type VrrpMember, type VrrpTrack } from '../model/vrrp.ts';
import { type LintLocation, type LintSubject, locateKey, locateValue } from './rule.ts';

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
export function getVrrpElections({ lab, confs: configs }: LintSubject): readonly VrrpElection[] {
  return lab.vrrp.map((vrrp) => ({
    name: vrrp.name,
    vrrp,
    candidates: vrrp.members
      .map((member) => {
        const conf = configs.get(member.node);
        const sameName = conf?.instances.filter((i) => i.name === vrrp.name) ?? [];
        const onDevice = conf?.instances.filter((i) => stripDeviceAlias(i.device ?? '') === member.device) ?? [];
        // An IPv4 and an IPv6 instance may have the same id.
        const family = getAddressFamily(vrrp.addresses[0]?.address ?? '');
        const isSameRouter = (i: VrrpInstanceConfig) => i.id === vrrp.id && i.vips[0]?.address.family === family;
        const instance = [...sameName, ...onDevice].find(isSameRouter) ?? sameName[0];
        return conf && instance
          ? { ...buildCandidateFromConfig(member.node, instance, conf), lacks: findMissingKeywords(instance, vrrp) }
          : buildCandidateFromLab(vrrp, member);
      })
      .sort((a, b) => b.priority - a.priority),
  }));
}

/** Builds a candidate from the lab file alone. */
export function buildCandidateFromLab(vrrp: VrrpInstance, { node, priority }: VrrpMember): ElectionCandidate {
  const { name, advert: advertIntervalMs, version, preempt, track } = vrrp;
  const path = ['vrrp', name];
  const addresses = vrrp.addresses.map((a) => a.address);
  return {
    node,
    priority,
    advert: advertIntervalMs,
    version,
    preempt,
    startsAsMaster: false,
    weighed: track.flatMap((t, i) =>
      t.weight === 0
        ? []
        : [{ what: describeTrack(t), drop: Math.abs(t.weight), at: locateValue(...path, 'track', i) }],
    ),
    claims: getAdvertSettings({ ...vrrp, family: getAddressFamily(addresses[0] ?? '') }, () => locateKey(...path)),
    addresses,
    lacks: [],
    // Generated configurations always list the correct peers.
    peers: [],
    at: {
      instance: locateKey(...path),
      peers: locateKey(...path, 'unicast'),
      addresses: locateKey(...path, 'addresses'),
      priority: locateValue(...path, 'priorities', node),
      advert: locateValue(...path, 'advert'),
      preempt: locateKey(...path, 'preempt'),
    },
  };
}

function describeTrack(track: VrrpTrack): string {
  return 'script' in track ? `the script "${track.script}"` : `the interface on "${track.segment}"`;
}

/** Returns the settings that must match on all directors, with their locations. */
function getAdvertSettings(
  settings: Pick<VrrpInstance, 'id' | 'version' | 'unicast'> & {
    readonly password?: string | undefined;
    readonly group?: string | undefined;
    readonly family: 4 | 6;
  },
  locate: (keyword: string) => LintLocation,
): readonly AdvertSetting[] {
  const { id, version, password, unicast, family } = settings;
  // A custom group applies only to IPv4 (vrrp_mcast_group4).
  const group = family === 6 ? 'ff02::12' : (settings.group ?? '224.0.0.18');
  return [
    { what: 'virtual_router_id', value: String(id), at: locate('virtual_router_id') },
    { what: 'version', value: String(version), at: locate('version') },
    // Only version 2 adverts carry a password.
    { what: 'auth_pass', value: version === 2 ? (password ?? '') : '', secret: true, at: locate('authentication') },
    {
      what: 'advert destination',
      value: unicast ? 'unicast' : `multicast to ${group}`,
      at: locate('unicast_peer'),
    },
  ];
}

/** Lists the keywords that the lab file implies but the configuration omits. */
function findMissingKeywords(instance: VrrpInstanceConfig, vrrp: VrrpInstance): readonly string[] {
  const options: readonly (readonly [string, unknown, unknown])[] = [
    ['use_vmac', vrrp.vmac, instance.vmac],
    ['lvs_sync_daemon', vrrp.syncDaemon, instance.syncDaemon],
    ['a vrrp_sync_group', vrrp.sync, instance.sync],
    ['preempt_delay', vrrp.preemptDelay > 0, instance.preemptDelay > 0],
    ['track_script', vrrp.track.some((t) => 'script' in t), instance.tracked.some((t) => t.kind === 'script')],
    ['track_interface', vrrp.track.some((t) => 'segment' in t), instance.tracked.some((t) => t.kind === 'device')],
    ['promote_secondaries', vrrp.promote, instance.promote],
    ['garp_master_refresh', vrrp.refresh > 0, instance.refresh > 0],
  ];
  return options.flatMap(([keyword, expected, actual]) => (expected && !actual ? [keyword] : []));
}

function buildCandidateFromConfig(
  node: string,
  instance: VrrpInstanceConfig,
  { scripts }: DirectorConfig,
): Omit<ElectionCandidate, 'lacks'> {
  const locate = (keyword: string): LintLocation => ({ place: instance.places.get(keyword) ?? instance.place });
  const family = instance.vips[0]?.address.family ?? 4;
  // keepalived automatically uses version 3 for IPv6.
  const version = family === 6 ? 3 : (instance.version ?? 2);
  const getWeight = ({ kind, name, weight }: TrackedItemConfig) =>
    weight ?? (kind === 'script' ? (scripts.get(name)?.weight ?? 0) : 0);
  const positiveWeights = instance.tracked.reduce((sum, t) => sum + Math.max(0, getWeight(t)), 0);
  return {
    node,
    priority:
      instance.priority === VRRP_OWNER_PRIORITY
        ? VRRP_OWNER_PRIORITY
        : Math.min(instance.priority + positiveWeights, VRRP_OWNER_PRIORITY - 1),
    advert: instance.advert,
    version,
    preempt: instance.preempt,
    startsAsMaster: instance.master,
    weighed: instance.tracked.flatMap((tracked) => {
      const { kind, name, place: location } = tracked;
      // A positive weight applies while healthy, so a failure lowers the priority by the same amount
      // (keepalived.conf(5)).
      const priorityDrop = Math.abs(getWeight(tracked));
      const label = kind === 'script' ? `script "${name}"` : `interface "${name}"`;
      return priorityDrop === 0 ? [] : [{ what: label, drop: priorityDrop, at: { place: location } }];
    }),
    claims: getAdvertSettings({ ...instance, version, family, unicast: instance.peers.length > 0 }, locate),
    addresses: instance.vips.map((v) => v.address.text),
    peers: instance.peers.map(({ address }) => address.text),
    at: {
      instance: { place: instance.place },
      priority: locate('priority'),
      advert: locate('advert_int'),
      preempt: locate('nopreempt'),
      peers: locate('unicast_peer'),
      addresses: locate('virtual_ipaddress'),
    },
  };
}
