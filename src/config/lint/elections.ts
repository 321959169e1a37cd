import { getAddressFamily, getAdvertFamily } from '../../core/model/lookup.ts';
import { VRRP_OWNER_PRIORITY, type VrrpInstance, type VrrpMember, type VrrpTrack } from '../../core/model/vrrp.ts';
import type { DirectorConfig, TrackedItemConfig, VrrpInstanceConfig } from '../keepalived/config-model.ts';
import { getTrackedWeight, getTrackerKey } from '../keepalived/read-vrrp.ts';
import { stripDeviceAlias } from '../keepalived/statements.ts';
import { type LintLocation, type LintSubject, locateKey, locateValue } from './rule.ts';

/** A tracked script or interface that changes a director's priority. */
interface WeightedTrack {
  readonly label: string;
  /** How much lower the priority is when it fails. */
  readonly priorityDrop: number;
  readonly location: LintLocation;
}

/** A setting that must match between directors for them to accept each other's adverts. */
interface AdvertSetting {
  readonly label: string;
  readonly value: string;
  /** Whether the value must be kept out of messages. */
  readonly secret?: true;
  readonly location: LintLocation;
}

/** A director's VRRP settings, from its custom keepalived.conf or else from the lab file. */
export interface ElectionCandidate {
  readonly node: string;
  /** The effective priority while all tracked items are healthy. */
  readonly priority: number;
  readonly advertIntervalMs: number;
  readonly version: 2 | 3;
  readonly preempt: boolean;
  /** Whether its configuration starts it as master. */
  readonly startsAsMaster: boolean;
  readonly weightedTracks: readonly WeightedTrack[];
  /** Listed in the same order for every director. */
  readonly advertSettings: readonly AdvertSetting[];
  /** The virtual addresses. */
  readonly addresses: readonly string[];
  /** How a custom configuration authenticates its adverts. */
  readonly authentication?: string;
  /** keepalived.conf keywords that the lab file implies but this director's configuration omits. */
  readonly missingKeywords: readonly string[];
  /** Unicast peer addresses. Empty for multicast. */
  readonly peers: readonly string[];
  /** Where each setting is defined. */
  readonly locations: Readonly<
    Record<'instance' | 'priority' | 'advert' | 'preempt' | 'peers' | 'addresses', LintLocation>
  >;
}

/** The directors of an instance, the highest priority first. */
export interface VrrpElection {
  readonly name: string;
  readonly vrrp: VrrpInstance;
  readonly candidates: readonly ElectionCandidate[];
}

/** Returns one election per VRRP instance. */
export function getVrrpElections({ lab, configs }: LintSubject): readonly VrrpElection[] {
  return lab.vrrp.map((vrrp) => ({
    name: vrrp.name,
    vrrp,
    candidates: vrrp.members
      .map((member) => {
        const conf = configs.get(member.node);
        const sameName = conf?.instances.filter((i) => i.name === vrrp.name) ?? [];
        const onDevice = conf?.instances.filter((i) => stripDeviceAlias(i.device ?? '') === member.device) ?? [];
        // An IPv4 and an IPv6 instance may have the same id.
        const family = getAdvertFamily(vrrp);
        const isSameRouter = (i: VrrpInstanceConfig) => i.id === vrrp.id && (i.vips[0]?.address.family ?? 4) === family;
        const sharesAddress = (i: VrrpInstanceConfig) =>
          i.vips.some((v) => v.address.text === vrrp.addresses[0]?.address);
        const instance =
          sameName.find(sharesAddress) ??
          [...sameName, ...onDevice].find(isSameRouter) ??
          sameName[0] ??
          conf?.instances.find(sharesAddress);
        return conf && instance
          ? {
              ...buildCandidateFromConfig(member.node, instance, conf),
              missingKeywords: findMissingKeywords(instance, vrrp),
            }
          : buildCandidateFromLab(vrrp, member);
      })
      .sort((a, b) => b.priority - a.priority),
  }));
}

/** Builds a candidate from the lab file alone. */
export function buildCandidateFromLab(vrrp: VrrpInstance, { node, priority }: VrrpMember): ElectionCandidate {
  const { name, advertIntervalMs, version, preempt, track } = vrrp;
  const path = ['vrrp', name];
  const addresses = vrrp.addresses.map((a) => a.address);
  return {
    node,
    priority,
    advertIntervalMs,
    version,
    preempt,
    startsAsMaster: false,
    weightedTracks: track.flatMap((t, i) =>
      t.weight === 0
        ? []
        : [{ label: describeTrack(t), priorityDrop: Math.abs(t.weight), location: locateValue(...path, 'track', i) }],
    ),
    advertSettings: getAdvertSettings({ ...vrrp, family: getAddressFamily(addresses[0] ?? '') }, () =>
      locateKey(...path),
    ),
    addresses,
    missingKeywords: [],
    // Generated configurations always list the correct peers.
    peers: [],
    locations: {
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
    { label: 'virtual_router_id', value: String(id), location: locate('virtual_router_id') },
    { label: 'version', value: String(version), location: locate('version') },
    // Only version 2 adverts carry a password.
    {
      label: 'auth_pass',
      value: version === 2 ? (password ?? '') : '',
      secret: true,
      location: locate('authentication'),
    },
    {
      label: 'advert destination',
      value: unicast ? 'unicast' : `multicast to ${group}`,
      location: locate('unicast_peer'),
    },
  ];
}

/** Lists the keywords that the lab file implies but the configuration omits. */
function findMissingKeywords(instance: VrrpInstanceConfig, vrrp: VrrpInstance): readonly string[] {
  const options: readonly (readonly [string, unknown, unknown])[] = [
    ['use_vmac', vrrp.vmac, instance.vmac],
    ['lvs_sync_daemon', vrrp.syncDaemon, instance.syncDaemon],
    ['a vrrp_sync_group', vrrp.sync, instance.sync],
    ['preempt_delay', vrrp.preemptDelayMs > 0, instance.preemptDelayMs > 0],
    ['track_script', vrrp.track.some((t) => 'script' in t), instance.tracked.some((t) => t.kind === 'script')],
    ['track_interface', vrrp.track.some((t) => 'segment' in t), instance.tracked.some((t) => t.kind === 'interface')],
    ['promote_secondaries', vrrp.promoteSecondaries, instance.promote],
    ['garp_master_refresh', vrrp.garpRefreshMs > 0, instance.garpRefreshMs > 0],
  ];
  return options.flatMap(([keyword, expected, actual]) => (expected && !actual ? [keyword] : []));
}

function buildCandidateFromConfig(
  node: string,
  instance: VrrpInstanceConfig,
  { trackers }: DirectorConfig,
): Omit<ElectionCandidate, 'missingKeywords'> {
  const locate = (keyword: string): LintLocation => ({
    configLine: instance.keywordLocations.get(keyword) ?? instance.location,
  });
  const family = instance.vips[0]?.address.family ?? 4;
  // keepalived automatically uses version 3 for IPv6.
  const version = family === 6 ? 3 : (instance.version ?? 2);
  // The weight of a file multiplies its content, which is not known.
  const getWeight = (item: TrackedItemConfig) => (item.kind === 'file' ? 0 : getTrackedWeight(item, trackers));
  const positiveWeights = instance.tracked.reduce((sum, t) => sum + Math.max(0, getWeight(t)), 0);
  return {
    node,
    priority:
      instance.priority === VRRP_OWNER_PRIORITY
        ? VRRP_OWNER_PRIORITY
        : Math.min(instance.priority + positiveWeights, VRRP_OWNER_PRIORITY - 1),
    advertIntervalMs: instance.advertIntervalMs,
    version,
    preempt: instance.preempt,
    startsAsMaster: instance.startsAsMaster,
    weightedTracks: instance.tracked.flatMap((tracked) => {
      // A positive weight applies while healthy, so a failure lowers the priority by the same amount
      // (keepalived.conf(5)).
      const priorityDrop = Math.abs(getWeight(tracked));
      return priorityDrop === 0
        ? []
        : [{ label: getTrackerKey(tracked), priorityDrop, location: { configLine: tracked.location } }];
    }),
    advertSettings: getAdvertSettings({ ...instance, version, family, unicast: instance.peers.length > 0 }, locate),
    addresses: instance.vips.map((v) => v.address.text),
    authentication: instance.authentication,
    peers: instance.peers.map(({ address }) => address.text),
    locations: {
      instance: { configLine: instance.location },
      priority: locate('priority'),
      advert: locate('advert_int'),
      preempt: locate('nopreempt'),
      peers: locate('unicast_peer'),
      addresses: locate('virtual_ipaddress'),
    },
  };
}
