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
  flag: [
    { title: 'Test flags', paths: ['test'], names: { '--again': '--retries' } },
    { title: 'Doctor flags', paths: ['doctor'], names: { '--again': '--refresh' } },
    { title: 'Bisect flags', paths: ['bisect'], names: { '--in': '--repo' } },
  ],
  taskAction: [{ title: 'Actions of `lab task`', names: { look: 'preflight', sweep: 'cleanup' } }],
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
