import { basename } from 'node:path';
import type { TrackedItemConfig, TrackerConfig } from './config-model.ts';
import { reportUnsupportedKeywords } from './keywords.ts';
import type { ImportNotes } from './notes.ts';
import { findLastStatement, findStatements, readDurationArgMs, readNumberArg } from './statements.ts';
import type { ConfigStatement } from './syntax-tree.ts';

/** For each kind of tracker: the blocks that define one, the keyword of its target, and its default weight. */
const DEFINITIONS = {
  script: { blocks: ['vrrp_script'], target: 'script', weight: 0 },
  process: { blocks: ['vrrp_track_process'], target: 'process', weight: 0 },
  file: { blocks: ['track_file', 'vrrp_track_file'], target: 'file', weight: 1 },
} as const;

const PROCESS_DELAYS = ['delay', 'terminate_delay', 'fork_delay'];

/** Returns the key of a tracker in `DirectorConfig.trackers`, which is also its name in messages. */
export function getTrackerKey({ kind, name }: Pick<TrackedItemConfig, 'kind' | 'name'>): string {
  return `${kind} "${name}"`;
}

/** Reads the scripts, processes and files that instances can track. */
export function readTrackers(tree: readonly ConfigStatement[], notes: ImportNotes): ReadonlyMap<string, TrackerConfig> {
  const trackers = new Map<string, TrackerConfig>();
  for (const kind of Object.keys(DEFINITIONS) as TrackerConfig['kind'][])
    for (const { tokens, location, block = [] } of findStatements(tree, ...DEFINITIONS[kind].blocks)) {
      const [keyword = '', name = ''] = tokens;
      reportUnsupportedKeywords(keyword, block, notes);
      const statement = findLastStatement(block, DEFINITIONS[kind].target);
      const [, first, ...rest] = statement?.tokens ?? [];
      if (!statement || !first) {
        notes.remark(location, `ignored ${kind} "${name}": it has no ${kind === 'script' ? 'command' : kind}`);
        continue;
      }
      trackers.set(getTrackerKey({ kind, name }), {
        kind,
        name,
        target: kind === 'process' ? basename(first) : [first, ...rest].join(' '),
        intervalMs: readDurationArgMs(block, notes, 'interval') ?? 1000,
        timeoutMs: readDurationArgMs(block, notes, 'timeout'),
        weight: readNumberArg(block, notes, 'weight') ?? DEFINITIONS[kind].weight,
        rise: readNumberArg(block, notes, 'rise') ?? 1,
        fall: readNumberArg(block, notes, 'fall') ?? 1,
        delayMs: Math.max(...PROCESS_DELAYS.map((keyword) => readDurationArgMs(block, notes, keyword) ?? 0)),
        quorum: readNumberArg(block, notes, 'quorum') ?? 1,
        location: statement.location,
      });
    }
  return trackers;
}

/** Reads what an instance or a sync group tracks. */
export function readTrackedItems(block: readonly ConfigStatement[], notes: ImportNotes): readonly TrackedItemConfig[] {
  return (['script', 'process', 'file', 'interface'] as const).flatMap((kind) =>
    findStatements(block, `track_${kind}`)
      .flatMap((s) => s.block ?? [])
      .flatMap(({ tokens, location }) => {
        const [name = ''] = tokens;
        const weight = tokens.includes('weight') ? Number(tokens[tokens.indexOf('weight') + 1]) : Number.NaN;
        if (!tokens.includes('reverse'))
          return { kind, name, weight: Number.isFinite(weight) ? weight : undefined, location };
        notes.warn(location, `${getTrackerKey({ kind, name })} is tracked in reverse, which the lab does not model`);
        return [];
      }),
  );
}

/** Returns the weight with which an instance tracks an item. */
export function getTrackedWeight(item: TrackedItemConfig, trackers: ReadonlyMap<string, TrackerConfig>): number {
  return item.weight ?? trackers.get(getTrackerKey(item))?.weight ?? 0;
}
