import { VRRP_OWNER_PRIORITY } from '../../core/model/vrrp.ts';
import type { TrackedItemConfig } from '../keepalived/config-model.ts';
import { getTrackedWeight, getTrackerKey } from '../keepalived/read-trackers.ts';
import type { ImportContext } from './context.ts';
import type { SharedVrrpInstance } from './directors.ts';
import type { ImportListItem } from './document.ts';
import type { TrackerSwitch } from './input.ts';
import { buildCommandStep, createStep, findMovingService, hasFixedMaster, rankMembers } from './steps.ts';

type Member = SharedVrrpInstance['members'][number];

/** A failure that must move the VIP. */
interface TrackerTest {
  readonly item: TrackedItemConfig;
  /** How each director is made to fail. */
  readonly switches: ReadonlyMap<Member, TrackerSwitch>;
  /** Set if only other directors or instances track the failure. The test is then meant to fail. */
  readonly isIgnored: boolean;
  /** What the test assumes about the purpose of the configuration. */
  readonly guesses?: readonly string[];
}

/** Makes each tracked script, process and file fail and recover. The VIP must move. */
export function buildTrackerSteps(context: ImportContext): readonly ImportListItem[] {
  const tested = new Set<string>();
  return context.instances.flatMap((shared) => {
    const [first, second] = rankMembers(shared);
    if (!first) return [];
    // The instances of a sync group move together.
    const getId = (item: TrackedItemConfig) => `${getTrackerKey(item)} ${shared.instance.sync ?? shared.name}`;
    const tests = second
      ? [...listOwnTests(shared, first, context), ...listIgnoredTests(shared, [first, second], context)]
      : [];
    const newTests = tests.filter(({ item }) => !tested.has(getId(item)));
    for (const item of rankMembers(shared).flatMap(listTrackers)) {
      if (!tested.has(getId(item)) && !tests.some((test) => getId(test.item) === getId(item)))
        context.notes.warn(
          item.location,
          `the tracked ${getTrackerKey(item)}: ${explainUntested(item, first, second, context)}`,
        );
      tested.add(getId(item));
    }
    if (!second) return [];
    // Without a fixed master, either director may have the VIP. One of the two rounds then takes it away.
    const targets = hasFixedMaster(shared) ? [second] : [second, first];
    const failback = hasFixedMaster(shared) ? buildMasterChecks(shared, first, context) : [];
    return newTests.flatMap((test) =>
      [...targets.flatMap((target) => buildRound(shared, test, target, context)), ...failback].map((step, i) => ({
        ...createStep(`the test of a tracker:${getId(test.item)}`, test.item.location, step),
        guesses: (i === 0 && test.guesses) || [],
      })),
    );
  });
}

function explainUntested(
  item: TrackedItemConfig,
  first: Member,
  second: Member | undefined,
  { input }: ImportContext,
): string {
  if (!second) return 'there is no director to take over';
  if (!tracksItem(first, item)) return `${first.director} does not track it`;
  if (!input.standIns.get(first.director)?.switches.has(getTrackerKey(item))) return 'it is not defined';
  return 'the lab has no stand-in for what it tests, so it may always fail or always succeed';
}

function listTrackers({ instance }: Member): readonly TrackedItemConfig[] {
  const items = instance.tracked.filter(({ kind }) => kind !== 'interface');
  return [...new Map(items.map((item) => [getTrackerKey(item), item])).values()];
}

function tracksItem(member: Member, item: TrackedItemConfig): boolean {
  return listTrackers(member).some((other) => getTrackerKey(other) === getTrackerKey(item));
}

function getSwitches({ director }: Member, item: TrackedItemConfig, { input }: ImportContext) {
  return input.standIns.get(director)?.switches.get(getTrackerKey(item)) ?? [];
}

/** Lists a test for each dependency of each tracker of the master. */
function listOwnTests(shared: SharedVrrpInstance, master: Member, context: ImportContext): readonly TrackerTest[] {
  return listTrackers(master).flatMap((item) =>
    getSwitches(master, item, context).map((_, i) => {
      const entries = rankMembers(shared).flatMap((member) => {
        const trackerSwitch = tracksItem(member, item) && getSwitches(member, item, context)[i];
        return trackerSwitch ? [[member, trackerSwitch] as const] : [];
      });
      return { item, switches: new Map(entries), isIgnored: false };
    }),
  );
}

/** Lists the failures that a director ignores while it is master, although its peer tracks them. */
function listIgnoredTests(
  shared: SharedVrrpInstance,
  [first, second]: readonly [Member, Member],
  context: ImportContext,
): readonly TrackerTest[] {
  const isUntracked = [first, second].every((member) => listTrackers(member).length === 0);
  // In an active-active pair, the instance of the other master may have the only trackers.
  const mirror = context.instances
    .filter(({ instance }) => isUntracked && instance.device === shared.instance.device && !shared.instance.sync)
    .map((other) => rankMembers(other)[0])
    .find((other) => other?.director === second.director);
  if (mirror) {
    const guess = `${shared.name} serves the same program as ${mirror.instance.name}; if it does not, delete the steps that test it`;
    return compareTrackers(first, mirror, listTrackers(mirror), context).map((test) => ({ ...test, guesses: [guess] }));
  }
  const compare = (master: Member, peer: Member) => {
    // A positive weight that only one director has may be meant to make it master.
    const items = listTrackers(peer).filter((item) => tracksItem(master, item) || getWeight(peer, item, context) <= 0);
    return compareTrackers(master, peer, items, context);
  };
  return [...compare(first, second), ...(hasFixedMaster(shared) ? [] : compare(second, first))];
}

/** Returns a test for each dependency of a peer's trackers that no tracker of `master` can depend on. */
function compareTrackers(
  master: Member,
  peer: Member,
  items: readonly TrackedItemConfig[],
  context: ImportContext,
): readonly TrackerTest[] {
  const ownByItem = listTrackers(master).map((item) => getSwitches(master, item, context));
  if (ownByItem.some((switches) => switches.length === 0)) return [];
  const own = ownByItem.flat();
  // A port may belong to any process, so only dependencies of the same kind are compared.
  const differs = (other: TrackerSwitch, kind: 'removes' | 'closes') =>
    own.every((s) => s[kind]) && other[kind]?.some((name) => !own.some((s) => s[kind]?.includes(name)));
  return items.flatMap((item) =>
    getSwitches(peer, item, context)
      .filter((other) => own.length === 0 || differs(other, 'removes') || differs(other, 'closes'))
      .map((trackerSwitch) => ({ item, switches: new Map([[master, trackerSwitch]]), isIgnored: true })),
  );
}

/** A file counts as 0, because its weight multiplies a value that the scenario chooses. */
function getWeight({ director }: Member, item: TrackedItemConfig, { input }: ImportContext): number {
  const { trackers = new Map() } = input.directors.find((d) => d.name === director)?.config ?? {};
  return item.kind === 'file' ? 0 : getTrackedWeight(item, trackers);
}

/** Fails a tracker on every member except `target`, which must become master, and lets it recover. */
function buildRound(
  shared: SharedVrrpInstance,
  { item, switches, isIgnored }: TrackerTest,
  target: Member,
  context: ImportContext,
): readonly object[] {
  const key = getTrackerKey(item);
  const failing = [...switches].filter(([member]) => member !== target);
  if (failing.length === 0) return [];
  const describeFailure = (member: Member, { defect, removes = [], closes = [] }: TrackerSwitch) => {
    if (defect !== undefined) return `the tracked ${key} cannot fail on ${member.director}: ${defect}`;
    if (isIgnored)
      return `${removes[0] ?? closes[0] ?? `the tracked ${key}`} fails on ${member.director}, whose instance does not track it, although ${target.director} does`;
    const cause = getSwitches(member, item, context).length > 1 && removes[0] ? ` without ${removes[0]}` : '';
    return `the tracked ${key} fails on ${member.director}${cause}${describePriorities(item, member, target, context)}`;
  };
  return [
    ...failing.map(([member, commands]) =>
      buildCommandStep(member.director, commands.fail, describeFailure(member, commands)),
    ),
    ...buildMasterChecks(shared, target, context),
    ...failing.map(([{ director }, { recover }]) =>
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
  const getPriority = (m: Member) =>
    m.instance.tracked.reduce((sum, t) => sum + Math.max(0, getWeight(m, t, context)), m.priority);
  const drop = Math.abs(getWeight(member, item, context));
  if (drop === 0 || member.priority === VRRP_OWNER_PRIORITY) return '';
  const relation = getPriority(member) - drop < getPriority(target) ? 'below' : 'not below';
  return ` (${getPriority(member)} − ${drop} is ${relation} ${target.director}'s ${getPriority(target)})`;
}

/** Expects a director to be master, and clients to get responses. */
function buildMasterChecks(
  shared: SharedVrrpInstance,
  { director }: Member,
  context: ImportContext,
): readonly object[] {
  const responds = findMovingService(shared, context);
  return [{ check: { master: director, instance: shared.name } }, ...(responds ? [{ check: { responds } }] : [])];
}
