/** Deprecated public names and their replacements. docs/deprecations.md is generated from this table. */

type Renames = Readonly<Record<string, string>>;

interface DeprecationGroup {
  readonly title: string;
  /** Paths of the mappings that hold the keys, or of the values. `*` matches any name or list index. */
  readonly paths?: readonly string[];
  /** New names by old name. */
  readonly names: Renames;
}

const EXPECTATION_PATHS = ['scenario.*.check', 'scenario.*.fault.during.*', 'scenario.*.fault.healed.*'];

export const DEPRECATIONS = {
  labKey: [
    { title: 'Top-level keys', paths: [''], names: { advice: 'lint_ignore' } },
    { title: 'Node keys', paths: ['nodes.*'], names: { cards: 'interface_names' } },
    {
      title: 'Health check timers',
      paths: ['services.*.health', 'snat.*.health'],
      names: { every: 'interval', pause: 'retry_delay' },
    },
    { title: 'Health check types', paths: ['services.*.health'], names: { own: 'custom' } },
    { title: 'VRRP tracking keys', paths: ['vrrp.*.track.*'], names: { every: 'interval' } },
    { title: 'BFD keys', paths: ['ospf.*.bfd', 'bgp.*.bfd'], names: { every: 'interval', misses: 'multiplier' } },
    { title: 'Fault step keys', paths: ['scenario.*.fault'], names: { sticks: 'sticky' } },
    { title: 'ARP step keys', paths: ['scenario.*.arp'], names: { of: 'address' } },
    {
      title: 'Expectation keys',
      paths: EXPECTATION_PATHS,
      names: { of: 'instance', answers: 'responds', silent: 'unreachable', shows: 'output', every: 'interval' },
    },
    {
      title: 'Command keys',
      paths: ['scenario.*.run', ...EXPECTATION_PATHS.map((path) => `${path}.run`)],
      names: { do: 'command', exits: 'exit_code', prints: 'matches' },
    },
    {
      title: 'Output comparison keys',
      paths: EXPECTATION_PATHS.map((path) => `${path}.output`),
      names: { do: 'command', called: 'rename', without: 'missing_lines', besides: 'extra_lines' },
    },
  ],
  labValue: [
    {
      title: 'Cut step values',
      paths: ['scenario.*.cut.expect'],
      names: { answers: 'responds', silent: 'unreachable' },
    },
    { title: 'Outage values', paths: ['scenario.*.fault.outage'], names: { lasts: 'until-healed' } },
  ],
  lintRule: [
    {
      title: 'Lint rule IDs, also in comments',
      paths: ['lint_ignore'],
      names: {
        'tracked-cable': 'tracked-peer-link',
        'advert-differs': 'advert-interval-mismatch',
        'adverts-refused': 'adverts-rejected',
        'silence-unnoticed': 'dead-host-undetected',
        'conf-differs': 'config-mismatch',
        'checked-port': 'health-port-zero',
        'second-word': 'multiple-keywords',
        'unknown-word': 'unknown-keyword',
        'route-around': 'asymmetric-route',
        'vip-sends': 'vip-as-source',
        'quorum-unreached': 'quorum-unreachable',
        'sorry-unreached': 'sorry-unreachable',
        'few-connections': 'ovf-low-weights',
        'limit-closed': 'limit-counts-inactive',
      },
    },
  ],
  lintComment: [{ title: 'Comments that suppress a lint warning', names: { advice: 'lint_ignore' } }],
  checkId: [
    {
      title: 'Check IDs',
      names: {
        'wire.twice': 'traffic.retransmissions',
        'wire.errors': 'traffic.errors',
        'service.whole': 'service.integrity',
        'service.answers': 'service.responds',
        'service.together': 'service.affinity',
        'service.reach': 'service.servers',
        'nodes.stand': 'nodes.config',
        'table.entry': 'table.match',
        'nat.once': 'nat.localnode',
        'fnat.once': 'fnat.localnode',
        'dr.once': 'dr.localnode',
        'tun.once': 'tun.localnode',
        'expect.answers': 'expect.responds',
        'expect.silent': 'expect.unreachable',
        'expect.shows': 'expect.output',
        'fault.sticks': 'fault.sticky',
        'fault.lasts': 'fault.unreachable',
        'health.returned': 'health.restored',
        'persistence.sticks': 'persistence.sticky',
        'persistence.moves': 'persistence.rescheduled',
      },
    },
  ],
  libraryOption: [{ title: 'Options of `Lab.up` and `Lab.running`', names: { start: 'startTimeoutMs' } }],
  reportKey: [
    {
      title: 'results.json: reports',
      paths: [''],
      names: { ending: 'errorKind', earlier: 'retryReasons', left: 'cleanupFailures' },
    },
    { title: 'results.json: history', paths: ['history'], names: { unsteady: 'unstableChecks' } },
    {
      title: 'results.json: checks',
      paths: ['results.*'],
      names: { promised: 'expected', seen: 'actual', figures: 'metrics' },
    },
    { title: 'results.json: frames', paths: ['results.*.frames.*'], names: { at: 'timeUs', wrong: 'unexpected' } },
    {
      title: 'results.json: metrics',
      paths: ['results.*.metrics'],
      names: {
        outage: 'outageMs',
        budget: 'budgetMs',
        twoMasters: 'splitBrainMs',
        worstLag: 'maxLagMs',
        advertAfter: 'firstAdvertMs',
        nexthopsAfter: 'convergenceMs',
        firstLossAfter: 'firstLossMs',
        recoveryAfter: 'recoveryMs',
        streamGap: 'streamGapMs',
        streamAgain: 'streamDuplicates',
        expired: 'expiryMs',
      },
    },
  ],
  eventType: [{ title: 'events.ndjson: types', names: { again: 'retry', left: 'cleanup-failed' } }],
  eventKey: [
    { title: 'events.ndjson: runs', paths: ['run'], names: { of: 'total' } },
    { title: 'events.ndjson: faults', paths: ['fault'], names: { at: 'timeUs', over: 'healed' } },
    { title: 'events.ndjson: checks', paths: ['checking'], names: { within: 'timeoutMs' } },
  ],
} satisfies Record<string, readonly DeprecationGroup[]>;

export type DeprecationKind = keyof typeof DEPRECATIONS;

type KeyPath = readonly (string | number)[];

function matchesPath(pattern: string, path: KeyPath): boolean {
  const parts = pattern === '' ? [] : pattern.split('.');
  return parts.length === path.length && parts.every((part, i) => part === '*' || part === path[i]);
}

/** Returns new names by old name. With `path`, which uses current names, only those that apply there. */
export function getAliases(kind: DeprecationKind, path?: KeyPath): ReadonlyMap<string, string> {
  const groups: readonly DeprecationGroup[] = DEPRECATIONS[kind];
  const applicable = groups.filter(({ paths }) => !path || paths?.some((pattern) => matchesPath(pattern, path)));
  return new Map(applicable.flatMap(({ names }) => Object.entries(names)));
}

/** Returns the deprecated names that resolve to a current name. */
export function getOldNames(kind: DeprecationKind, name: string, path?: KeyPath): readonly string[] {
  return [...getAliases(kind, path)].filter(([, newName]) => newName === name).map(([oldName]) => oldName);
}

export function describeDeprecation(oldName: string, newName: string): string {
  return `"${oldName}" is deprecated, use "${newName}"`;
}

export function describeAliasConflict(oldName: string, newName: string): string {
  return `both "${newName}" and its deprecated alias "${oldName}" are set; remove "${oldName}"`;
}

/** A deprecated key or value found in a document. */
export interface AliasUse {
  readonly path: KeyPath;
  readonly oldName: string;
  readonly newName: string;
  /** The same mapping also has the new key, whose value is the one retained. */
  readonly hasConflict: boolean;
}

function isMapping(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;
}

/** No alias is nested deeper, so untrusted documents are not traversed any further. */
const MAX_ALIAS_DEPTH = 7;

/** Copies a document with its aliases resolved. Renaming in place would affect every user of a YAML anchor. */
function resolveAliases(
  document: unknown,
  keyKinds: readonly DeprecationKind[],
  renameValue: (value: string, path: KeyPath) => string | undefined,
): { value: unknown; uses: readonly AliasUse[] } {
  const uses: AliasUse[] = [];
  const visit = (value: unknown, path: KeyPath): unknown => {
    if (path.length > MAX_ALIAS_DEPTH) return value;
    if (Array.isArray(value)) return value.map((item, i) => visit(item, [...path, i]));
    if (typeof value === 'string') {
      const newName = renameValue(value, path) ?? value;
      if (newName !== value) uses.push({ path, oldName: value, newName, hasConflict: false });
      return newName;
    }
    if (!isMapping(value)) return value;
    const aliases = new Map(keyKinds.flatMap((kind) => [...getAliases(kind, path)]));
    const entries = Object.entries(value).flatMap(([key, child]) => {
      const newName = aliases.get(key) ?? key;
      const hasConflict = newName !== key && Object.hasOwn(value, newName);
      if (newName !== key) uses.push({ path: [...path, key], oldName: key, newName, hasConflict });
      return hasConflict ? [] : [[newName, visit(child, [...path, newName])]];
    });
    return Object.fromEntries(entries);
  };
  return { value: visit(document, []), uses };
}

/** Returns a parsed lab file with current names, and the aliases it used. */
export function upgradeLabFile(file: unknown): { value: unknown; uses: readonly AliasUse[] } {
  return resolveAliases(file, ['labKey', 'lintRule'], (value, path) => getAliases('labValue', path).get(value));
}

/** Returns a parsed report of any version with current keys and check IDs. */
export function upgradeReport(report: unknown): unknown {
  const ids = getAliases('checkId');
  return resolveAliases(report, ['reportKey'], (value, path) => {
    const startsWithId = matchesPath('results.*.id', path) || matchesPath('history.unstableChecks.*.check', path);
    return startsWithId ? value.replace(/^\S+/, (id) => ids.get(id) ?? id) : undefined;
  }).value;
}

/** Returns a parsed event of any version with current keys and check IDs. */
export function upgradeEvent(event: unknown): unknown {
  if (!isMapping(event) || typeof event['type'] !== 'string') return event;
  const type = getAliases('eventType').get(event['type']) ?? event['type'];
  const upgraded: Record<string, unknown> = { ...event, type };
  for (const [oldName, newName] of getAliases('eventKey', [type])) {
    if (!(oldName in event) || newName in event) continue;
    upgraded[newName] = event[oldName];
    delete upgraded[oldName];
  }
  const { at, id, result } = event;
  // In old logs, the time of a fault in microseconds overwrote the ISO timestamp that every line has.
  if (typeof at === 'number') upgraded['at'] = new Date(at / 1000).toJSON();
  if (typeof id === 'string') upgraded['id'] = getAliases('checkId').get(id) ?? id;
  if (result) upgraded['result'] = (upgradeReport({ results: [result] }) as { results: unknown[] }).results[0];
  return upgraded;
}
