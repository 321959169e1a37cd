import type { TrackedItemConfig } from '../keepalived/config-model.ts';
import { getTrackedWeight, getTrackerKey } from '../keepalived/read-trackers.ts';
import type { ImportContext } from './context.ts';
import type { SharedVrrpInstance } from './directors.ts';
import type { ImportListItem } from './document.ts';
import {
  buildCommandStep,
  buildRequestCheck,
  createStep,
  hasFixedMaster,
  hasPinnedServer,
  listInstanceServices,
  rankMembers,
} from './steps.ts';

type Member = SharedVrrpInstance['members'][number];

/** Makes each tracked script, process and file fail and recover. The VIP must move. */
export function buildTrackerSteps(context: ImportContext): readonly ImportListItem[] {
  const tested = new Set<string>();
  return context.instances.flatMap((shared) => {
    const [first, second] = rankMembers(shared);
    if (!first) return [];
    const items = rankMembers(shared).flatMap(({ instance }) => instance.tracked);
    return items.flatMap((item) => {
      const key = getTrackerKey(item);
      // The instances of a sync group move together.
      const id = `${key} ${shared.instance.sync ?? shared.name}`;
      if (item.kind === 'interface' || tested.has(id)) return [];
      tested.add(id);
      const reason = explainUntestable(item, shared, context);
      if (reason !== undefined) context.notes.warn(item.location, `the tracked ${key}: ${reason}`);
      if (reason !== undefined || !second) return [];
      // Without a fixed master, either director may have the VIP. One of the two rounds then takes it away.
      const targets = hasFixedMaster(shared) ? [second] : [second, first];
      const failback = hasFixedMaster(shared) ? buildMasterChecks(shared, first, context) : [];
      return [...targets.flatMap((target) => buildRound(shared, item, target, context)), ...failback].map((step) =>
        createStep(`the test of a tracker:${id}`, item.location, step),
      );
    });
  });
}

function explainUntestable(item: TrackedItemConfig, shared: SharedVrrpInstance, context: ImportContext) {
  const [first, second] = rankMembers(shared);
  if (!first || !second) return 'there is no director to take over';
  if (!tracksItem(first, item) && !masterIgnoresTracker(item, shared, context))
    return `${first.director} does not track it`;
  if (context.input.standIns.get(first.director)?.switches.has(getTrackerKey(item))) return undefined;
  return 'the lab has no stand-in for what it tests, so it may always fail or always succeed';
}

function tracksItem({ instance }: Member, item: TrackedItemConfig): boolean {
  return instance.tracked.some((other) => getTrackerKey(other) === getTrackerKey(item));
}

/**
 * Returns whether only backups track anything, and nothing can raise their priority. The VIP then never moves, so the
 * test is meant to fail.
 */
function masterIgnoresTracker(item: TrackedItemConfig, shared: SharedVrrpInstance, context: ImportContext): boolean {
  const [first, second] = rankMembers(shared);
  const tracksNothing = first?.instance.tracked.every(({ kind }) => kind === 'interface') === true;
  return tracksNothing && second !== undefined && getWeight(second, item, context) <= 0;
}

/** A file counts as 0, because its weight multiplies a value that the scenario chooses. */
function getWeight({ director }: Member, item: TrackedItemConfig, { input }: ImportContext): number {
  const { trackers = new Map() } = input.directors.find((d) => d.name === director)?.config ?? {};
  return item.kind === 'file' ? 0 : getTrackedWeight(item, trackers);
}

/** Fails a tracker on every member except `target`, which must become master, and lets it recover. */
function buildRound(
  shared: SharedVrrpInstance,
  item: TrackedItemConfig,
  target: Member,
  context: ImportContext,
): readonly object[] {
  const key = getTrackerKey(item);
  const failing = rankMembers(shared).flatMap((member) => {
    const commands = context.input.standIns.get(member.director)?.switches.get(key);
    const isAffected = tracksItem(member, item) || masterIgnoresTracker(item, shared, context);
    return member !== target && commands && isAffected ? { member, ...commands } : [];
  });
  if (failing.length === 0) return [];
  return [
    ...failing.map(({ member, fail, defect }) => {
      const title =
        defect === undefined
          ? `the tracked ${key} fails on ${member.director}${describePriorities(item, member, target, context)}`
          : `the tracked ${key} cannot fail on ${member.director}: ${defect}`;
      return buildCommandStep(member.director, fail, title);
    }),
    ...buildMasterChecks(shared, target, context),
    ...failing.map(({ member: { director }, recover }) =>
      buildCommandStep(director, recover, `the tracked ${key} recovers on ${director}`),
    ),
    ...(hasFixedMaster(shared) ? [] : [buildNoFailbackCheck(shared, item, target, context)]),
  ];
}

/** Expects a master to stay until keepalived has noticed the recovery, so that the next step finds a working backup. */
function buildNoFailbackCheck(
  shared: SharedVrrpInstance,
  item: TrackedItemConfig,
  { director }: Member,
  { input }: ImportContext,
): object {
  const trackers = input.directors.flatMap(({ config }) => config.trackers.get(getTrackerKey(item)) ?? []);
  const recoveryMs = Math.max(0, ...trackers.map(({ rise, intervalMs }) => rise * intervalMs));
  return { check: { master: director, instance: shared.name, for: `${Math.ceil(recoveryMs / 1000) + 1}s` } };
}

/** Shows the arithmetic of a weighted tracker, which explains the failure if the VIP does not move. */
function describePriorities(item: TrackedItemConfig, member: Member, target: Member, context: ImportContext): string {
  if (!tracksItem(member, item)) return ', whose instance does not track it';
  const getPriority = (m: Member) =>
    m.instance.tracked.reduce((sum, t) => sum + Math.max(0, getWeight(m, t, context)), m.priority);
  const drop = Math.abs(getWeight(member, item, context));
  if (drop === 0) return '';
  const relation = getPriority(member) - drop < getPriority(target) ? 'below' : 'not below';
  return ` (${getPriority(member)} − ${drop} is ${relation} ${target.director}'s ${getPriority(target)})`;
}

/** Expects a director to be master, and clients to get responses. */
function buildMasterChecks(
  shared: SharedVrrpInstance,
  { director }: Member,
  context: ImportContext,
): readonly object[] {
  const service = listInstanceServices(shared, context).find((s) => !hasPinnedServer(s, context));
  const target = context.probeTargets.find((t) => t.shared === shared);
  return [
    { check: { master: director, instance: shared.name } },
    ...(service ? [{ check: { responds: service.name } }] : []),
    ...(target ? [buildRequestCheck(target, context)] : []),
  ];
}
