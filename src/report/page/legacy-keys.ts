/** Reads lab.json and table-NODE.json files that were written before the model's properties were renamed. */

/** New names by old name, for each property that holds such objects. The scenario is not shown, so it is not listed. */
const RENAMED_KEYS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  root: { untested: 'untestedServices', advice: 'lintSuppressions' },
  timeouts: { tcp: 'tcpMs', fin: 'finMs', udp: 'udpMs' },
  services: { reals: 'realServers', foreign: 'hasCustomServers' },
  realServers: { listed: 'tablePort' },
  entry: { asked: 'requestPorts' },
  persistence: { time: 'timeoutMs' },
  health: { timeout: 'timeoutMs', every: 'intervalMs', pause: 'retryDelayMs', warmup: 'warmupMs' },
  snat: { successors: 'backups' },
  vrrp: {
    advert: 'advertIntervalMs',
    preemptDelay: 'preemptDelayMs',
    startupDelay: 'startupDelayMs',
    refresh: 'garpRefreshMs',
    promote: 'promoteSecondaries',
    rivals: 'syncGroupContenders',
  },
  members: { configured: 'configuredPriority' },
  track: { every: 'intervalMs' },
  ospf: { shared: 'multiAccessSegments', hello: 'helloIntervalMs', dead: 'deadIntervalMs', throttle: 'throttleMs' },
  bgp: { keepalive: 'keepaliveMs', hold: 'holdTimeMs' },
  bfd: { every: 'intervalMs', misses: 'multiplier' },
};

/** Returns a parsed lab.json of any version with current names. */
export function upgradeSavedLab(lab: unknown): unknown {
  return upgrade(lab, 'root');
}

/** Returns the services of a parsed table-NODE.json of any version with current names. */
export function upgradeSavedServices(services: unknown): unknown {
  return upgrade(services, 'services');
}

function upgrade(value: unknown, property: string): unknown {
  if (property === 'vmac' && value === 'whole') return 'full';
  if (typeof value !== 'object' || value === null) return value;
  if (property === 'probe' && 'kind' in value && value.kind === 'own') return { ...value, kind: 'custom' };
  if (!Object.hasOwn(RENAMED_KEYS, property)) return value;
  if (Array.isArray(value)) return value.map((item) => upgrade(item, property));
  const newNames = new Map(Object.entries(RENAMED_KEYS[property] ?? {}));
  return Object.fromEntries(
    Object.entries(value).map(([key, child]) => {
      const name = newNames.get(key) ?? key;
      return [name, upgrade(child, name)];
    }),
  );
}
