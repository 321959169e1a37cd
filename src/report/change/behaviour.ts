// What a change does to a healthy cluster.

import {
  getRequestLabel,
  HTTP_FEATURES,
  type HttpFeature,
  isServed,
  type ObservedResponse,
  type Snapshot,
  type Versions,
} from '../../core/model/change.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getPreferredMasters, listServices } from '../../core/model/lookup.ts';
import { subtractValue } from '../../core/model/settings.ts';
import { formatFirstItems, formatList } from '../../core/text/format.ts';
import { listGroups } from '../../core/util/lists.ts';
import {
  compareNodeSettings,
  compareResponseDetails,
  describeObservedResponse,
  hasLostAffinity,
  isOtherResponse,
} from '../../verify/analysis/snapshots.ts';
import { type ChangedLine, type Clues, findLinesBehind } from '../../verify/change/lines.ts';
import { listRequests } from '../../verify/change/scenarios.ts';
import type { ChangeEntry } from './entries.ts';

/** A difference that several subjects may share. */
interface Finding extends Pick<ChangeEntry, 'kind' | 'names'> {
  readonly subject: string;
  readonly text: string;
  readonly clues?: Clues;
}

export function formatLocations(lines: readonly ChangedLine[]): readonly string[] {
  const locations = lines.map(({ file, line, after }) => `${file}:${line}${after === undefined ? ' (removed)' : ''}`);
  return [...new Set(locations)];
}

function compareResponses(labs: Versions<Lab>, { old, new: current }: Versions<Snapshot>): readonly Finding[] {
  const [oldLabels = [], newLabels = []] = [labs.old, labs.new].map((lab) => listRequests(lab).map(getRequestLabel));
  const oldServers = Object.values(old.responses).flatMap(({ backend = [] }) => backend);
  return Object.keys({ ...old.responses, ...current.responses }).flatMap((subject): readonly Finding[] => {
    const [before, after] = [old.responses[subject], current.responses[subject]];
    const [port = '', ...rest] = subject.split(' ');
    const vip = port.replace(/^\[|\]?:\d+(\/\w+)?$/g, '');
    // The loss of the VIP is reported instead.
    if (old.owners[vip]?.[0] && !current.owners[vip]?.[0] && !after?.status) return [];
    const [was, now] = [before, after].map(describeObservedResponse);
    const hasOtherRule = rest[0] && newLabels.includes(subject) !== oldLabels.includes(subject);
    const base = {
      subject,
      text: `${was} → ${now}`,
      clues: {
        text: hasOtherRule ? rest.join(' ') : `${subject} ${was} ${now}`,
        request: subject,
        aspect: after?.backend?.[0] && !hasOtherRule ? undefined : ('routing' as const),
      },
    };
    const route = rest
      .find((word) => word.includes('/'))
      ?.replace(/lvslab$/, '')
      .replace(/(.)\/$/, '$1');
    const service = listServices(labs.old).find((one) => getRequestLabel(one) === subject)?.name;
    const isClosed = !Object.entries(current.responses).some(([key, r]) => key.split(' ')[0] === port && isServed(r));
    const names = [!isClosed && route, port, route, route?.replace(/\/.*/, ''), service, vip];
    const removal = { ...base, kind: 'failed', names: [...new Set(names.flatMap((name) => name || []))] } as const;
    if (!isServed(before)) {
      if (isServed(after)) return [{ ...base, kind: 'added', ...(!before?.status && { text: now ?? '' }) }];
      return isOtherResponse(before, after) ? [{ ...base, kind: 'changed' }] : [];
    }
    // A request that only the new version names had no route of its own.
    const isNew = !oldLabels.includes(subject) && newLabels.includes(subject);
    if (!before || !after || !isServed(after) || (before.status < 400 && after.status >= 400)) return [removal];
    const losses = listLostFeatures(subject, before, after);
    if (!isOtherResponse(before, after)) return [...losses, ...compareDetails(subject, before, after)];
    // Without its rule, a request still gets a response: from the servers of another route, or from the proxy's own files.
    const isMisrouted =
      before.backend?.[0] && !after.redirect && after.backend?.every((one) => oldServers.includes(one));
    return [...losses, isMisrouted && !isNew ? removal : { ...base, kind: 'changed' }];
  });
}

function compareDetails(subject: string, before: ObservedResponse, after: ObservedResponse): readonly Finding[] {
  return (['headers', 'shares'] as const).flatMap((aspect) =>
    compareResponseDetails(before, after)[aspect].map((text): Finding => {
      const clues = { text: text.match(/".*?"/g)?.join(' ') ?? '', request: subject, aspect };
      return { subject, kind: 'changed', text, clues };
    }),
  );
}

function listLostFeatures(subject: string, before: ObservedResponse, after: ObservedResponse): readonly Finding[] {
  const lost = (Object.keys(HTTP_FEATURES) as HttpFeature[]).filter(
    (name) => before.features?.[name] && after.features?.[name] === false,
  );
  const toLoss = (aspect: HttpFeature | 'affinity', text: string): Finding => {
    const clues = { text: '', request: subject, aspect };
    return { subject, kind: 'failed', text, names: [aspect], clues };
  };
  const losses = lost.map((name) => toLoss(name, `${HTTP_FEATURES[name]} no longer reaches the server`));
  if (hasLostAffinity(before, after)) losses.push(toLoss('affinity', 'a client address no longer stays on one server'));
  return losses;
}

function compareVips(labs: Versions<Lab>, { old, new: current }: Versions<Snapshot>): readonly Finding[] {
  const isElected = (vip: string) =>
    [...labs.old.vrrp, ...labs.new.vrrp].every(
      (v) => !v.addresses.some(({ address }) => address === vip) || (v.preempt && !getPreferredMasters(v)[1]),
    );
  return Object.keys({ ...old.owners, ...current.owners }).flatMap((vip): Finding | [] => {
    const [before = '', after = ''] = [old, current].map(({ owners }) => formatList(owners[vip] ?? []));
    const subject = `VIP ${vip}`;
    if (before === after) return [];
    if (!after) return { subject, kind: 'failed', text: 'no director has it any more', names: [vip] };
    if (!before) return { subject, kind: 'added', text: `on ${after}` };
    return isElected(vip) ? { subject, kind: 'changed', text: `on ${before} → on ${after}` } : [];
  });
}

function compareAllSettings({ old, new: current }: Versions<Snapshot>): readonly Finding[] {
  const all = compareNodeSettings(old, current);
  const removed = all.flatMap(({ subject, after }) => (after === undefined ? subject : []));
  // The servers of a service or backend go with it.
  const isImplied = (subject: string) =>
    removed.some((one) => one.replace('virtual service ', '') === subject.split(' of ')[1]);
  return all
    .filter(({ subject }) => !isImplied(subject))
    .map(({ subject, before, after, nodes }) => {
      const clues = { text: [subject, before, after].join(' '), request: / of \w+ (\S+:\d+)$/.exec(subject)?.[1] };
      const place = `on ${formatList(nodes)}`;
      if (before === undefined || after === undefined) {
        const text = [before ?? after, place].filter(Boolean).join(', ');
        return { subject, text, clues, kind: before === undefined ? 'added' : 'removed' };
      }
      const [was, now] = [subtractValue(before, after), subtractValue(after, before)];
      const text = was && now ? `${was} → ${now}` : (now && `gains "${now}"`) || `loses "${was}"`;
      return { subject, kind: 'changed', text: `${text}, ${place}`, clues };
    });
}

/** Compares the snapshots of both versions. Something that was served and is gone fails, unless it is accepted. */
export function compareBehaviour(
  labs: Versions<Lab>,
  snapshots: Versions<Snapshot>,
  lines: readonly ChangedLine[],
): readonly ChangeEntry[] {
  const findings = [
    ...compareVips(labs, snapshots),
    ...compareResponses(labs, snapshots),
    ...compareAllSettings(snapshots),
  ];
  return listGroups(findings, ({ kind, text, names }) => `${kind} ${text} ${names?.[0]}`).map((same) => {
    const [{ kind, text, names }] = same;
    const subjects = same.map(({ subject }) => subject);
    return {
      section: 'behaviour',
      kind,
      text: `${formatFirstItems(subjects, 2)}: ${text}`,
      lines: formatLocations(same.flatMap(({ subject, clues }) => findLinesBehind(lines, clues ?? { text: subject }))),
      names: names?.filter((name) => same.every((one) => one.names?.includes(name))),
    };
  });
}
