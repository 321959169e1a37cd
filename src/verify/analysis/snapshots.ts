// Compares how two labs behave: two versions, or a reloaded lab and a fresh start.

import { isServed, type ObservedResponse, type Snapshot } from '../../core/model/change.ts';
import { compareSettings, type Difference } from '../../core/model/settings.ts';
import { formatFirstItems, formatList } from '../../core/text/format.ts';
import { compareStrings, groupBy } from '../../core/util/lists.ts';

/** Begins the subject of the settings that only a master shows. */
export const ADVERTS = 'VRRP adverts';

/** Begins the subject of the timers of a session, which it keeps until it is reset (RFC 4271 §4.2). */
export const BGP_SESSION = 'the BGP session';

export interface SettingDifference extends Difference {
  readonly nodes: readonly string[];
}

/** Compares the settings of all nodes. One that has only moved to another director along with the VIPs is no difference. */
export function compareNodeSettings(before: Snapshot, after: Snapshot): readonly SettingDifference[] {
  const hasOtherMaster = Object.entries(before.owners).some(
    ([vip, owners]) => owners.join() !== (after.owners[vip] ?? owners).join(),
  );
  const listValues = ({ settings }: Snapshot, subject: string) =>
    Object.values(settings)
      .flatMap((own) => own[subject] ?? [])
      .map((value) => (subject.startsWith(ADVERTS) ? value.replace(/priority \d+/, '') : value))
      .sort();
  const hasMoved = (subject: string) =>
    hasOtherMaster && listValues(before, subject).join() === listValues(after, subject).join();
  const all = Object.keys({ ...before.settings, ...after.settings }).flatMap((node) =>
    compareSettings(before.settings[node], after.settings[node]).map((difference) => ({ node, difference })),
  );
  return [...groupBy(all, ({ difference }) => JSON.stringify(difference)).values()]
    .map((same) => ({ ...same[0].difference, nodes: same.map(({ node }) => node) }))
    .filter(({ subject }) => !hasMoved(subject));
}

/** Returns whether only the timers of open sessions differ, so that no experiment has to find the remedy. */
export function needsOnlySessionReset(differences: readonly SettingDifference[]): boolean {
  return differences.every(({ subject, before, after }) => subject.startsWith(BGP_SESSION) && before && after);
}

export function describeObservedResponse(response: ObservedResponse | undefined): string {
  const { status, isLoop, redirect, backend, headers } = response ?? {};
  if (!status) return 'no response';
  if (isLoop) return 'a redirect to itself';
  if (redirect) return `status ${status} to ${redirect}`;
  const text = headers || status !== 200 ? `status ${status}` : 'a response';
  return backend?.[0] ? `${text} from ${formatFirstItems(backend, 3)}` : text;
}

/** Returns whether a request gets another status, another redirect or a response from another backend. */
export function isOtherResponse(a: ObservedResponse | undefined, b: ObservedResponse | undefined): boolean {
  const describe = (response: typeof a) => `${response?.status ?? 0} ${response?.redirect ?? ''}`;
  const [ours, theirs] = [a?.backend, b?.backend];
  const hasMoved = ours && theirs && (ours[0] ?? theirs[0]) && !ours.some((server) => theirs.includes(server));
  return describe(a) !== describe(b) || Boolean(hasMoved);
}

/** Lists how a reloaded lab differs from a fresh start. A response names no node. */
export function findUnappliedChanges(fresh: Snapshot, reloaded: Snapshot): readonly SettingDifference[] {
  const settings = compareNodeSettings(fresh, reloaded);
  const responses = Object.entries(reloaded.responses).flatMap(([subject, actual]) => {
    const expected = fresh.responses[subject];
    const [before, after] = [expected, actual].map(describeObservedResponse);
    return isServed(expected) && isOtherResponse(expected, actual) ? { subject, before, after, nodes: [] } : [];
  });
  return settings[0] ? settings : responses;
}

/** Describes the differences between two responses with the same status and backend: headers, shares and affinity. */
export function compareResponseDetails(a: ObservedResponse, b: ObservedResponse) {
  const compareLines = (title: string, before?: readonly string[], after?: readonly string[]) => {
    const quote = (lines: readonly string[] = [], others = lines) =>
      formatList(lines.filter((line) => !others.includes(line)).map((line) => `"${line}"`));
    const [lost, gained] = [quote(before, after), quote(after, before)];
    if (lost && gained) return `${title} has ${gained} instead of ${lost}`;
    return (gained && `${title} now has ${gained}`) || (lost && `${title} no longer has ${lost}`);
  };
  const headers = [
    compareLines('the response', a.headers, b.headers),
    compareLines('the forwarded request', a.forwarded, b.forwarded),
  ];
  return {
    headers: headers.filter(Boolean),
    shares: a.serversByClient && b.serversByClient ? compareShares(a.serversByClient, b.serversByClient) : [],
  };
}

type ServersByClient = NonNullable<ObservedResponse['serversByClient']>;

/** A rotation can stop anywhere in its cycle, which changes a server's share by less than this. */
const MIN_SHARE_DIFFERENCE = 0.07;

/** Returns whether each client stayed on one of several servers, and no longer does. */
export function hasLostAffinity(before: ObservedResponse, after: ObservedResponse): boolean {
  const old = summarizeShares(before.serversByClient ?? {});
  return old.shares.size > 1 && old.isSticky && !summarizeShares(after.serversByClient ?? {}).isSticky;
}

function compareShares(before: ServersByClient, after: ServersByClient): readonly string[] {
  const [a, b] = [summarizeShares(before), summarizeShares(after)];
  if (a.shares.size === 0 || b.shares.size === 0) return [];
  const differ = [...a.shares.keys(), ...b.shares.keys()].some(
    (server) => Math.abs((a.shares.get(server) ?? -1) - (b.shares.get(server) ?? -1)) >= MIN_SHARE_DIFFERENCE,
  );
  const clients = Object.keys(before).filter((client) => after[client]);
  const moved = clients.filter((client) => before[client]?.[0] !== after[client]?.[0]);
  const areBalanced = a.shares.size > 1 && b.shares.size > 1;
  return [
    differ && `shares ${a.text} → ${b.text}`,
    areBalanced && !a.isSticky && b.isSticky && 'a client now stays on one server',
    a.isSticky && b.isSticky && moved[0] && `${moved.length} of ${clients.length} clients move to another server`,
  ].flatMap((text) => text || []);
}

function summarizeShares(serversByClient: ServersByClient) {
  const lists = Object.values(serversByClient);
  const all = lists.flat().sort(compareStrings);
  const groups = groupBy(all, (server) => server);
  const shares = new Map([...groups].map(([server, own]) => [server, own.length / all.length]));
  return {
    shares,
    text: [...shares].map(([server, share]) => `${server} ${Math.round(100 * share)}%`).join(', '),
    isSticky: lists.every((servers) => new Set(servers).size === 1),
  };
}
