import { modes } from '../../core/modes/index.ts';
import type { ImportBlocker } from '../keepalived/config-model.ts';
import type { ImportNotes } from '../keepalived/notes.ts';
import { findTrafficBlocker } from '../keepalived/read-service.ts';
import { getCommonTunnel } from '../keepalived/tunnels.ts';
import { isVipUnmanaged } from '../keepalived/unmanaged-vip.ts';
import { isLocalOnlyService, listTakeoverPrograms, type SharedVrrpInstance } from './directors.ts';
import { findFailingHealthCheck } from './health.ts';
import {
  describeVirtualServer,
  type EntrySource,
  getOriginKey,
  type ImportExclusions,
  type ImportInput,
} from './input.ts';

/** Finds the instances and services that cannot be imported at all, with the reason for each. */
export function findInitialExclusions(input: ImportInput): ImportExclusions {
  const exclusions = new Map<string, { location: EntrySource['location']; text: string }>();
  for (const shared of input.sharedInstances) {
    const { name, instance } = shared;
    const reason = instance.importBlocker ?? explainIneffectiveInstance(shared, input);
    if (reason)
      exclusions.set(getOriginKey({ kind: 'instance', name }), {
        location: reason.location,
        text: `instance "${instance.name}" was not imported: ${reason.text}`,
      });
  }
  const excludedInstances = input.sharedInstances.filter((s) =>
    exclusions.has(getOriginKey({ kind: 'instance', name: s.name })),
  );
  const directors = input.directors.filter((p) => !p.derived).map((p) => p.config);
  for (const { name, config: service } of input.services) {
    const excludedOwner = excludedInstances.find((s) =>
      s.instance.vips.some((v) => v.address.text === service.vip.text),
    );
    const explain = (isExcluded: boolean, text: string) =>
      isExcluded ? { location: service.location, text } : undefined;
    const isCrossFamilyTunnel = service.realServers.some(
      (r) => r.address.family !== service.vip.family && modes[r.mode].forwardingPath.outer !== 'none',
    );
    const reason =
      service.importBlocker ??
      findTrafficBlocker(service) ??
      explain(
        directors.every((config) => isVipUnmanaged(config, service)),
        'no VRRP instance manages its address',
      ) ??
      explain(isCrossFamilyTunnel, 'a lab has no tunnel between IPv4 and IPv6') ??
      explain(
        isLocalOnlyService(
          input.directors.map(({ config }) => config),
          service,
        ),
        'each director forwards it to a different single server, probably itself, but a lab requires the same real servers on all directors',
      ) ??
      findFailingHealthCheck(service) ??
      explain(
        excludedOwner !== undefined,
        `its VIP belongs to instance "${excludedOwner?.instance.name}", which was not imported`,
      ) ??
      explain(
        getCommonTunnel(service) === 'unknown',
        'a lab file supports one tunnel type per service: ipip, gre, or gue on port 6080',
      );
    if (reason)
      exclusions.set(getOriginKey({ kind: 'service', name }), {
        location: reason.location,
        text: `${describeVirtualServer(service)} was not imported: ${reason.text}`,
      });
  }
  return exclusions;
}

/** An instance without VIPs only makes sense if a notify script moves an address, as in a cloud. */
function explainIneffectiveInstance(
  { instance, members }: SharedVrrpInstance,
  input: ImportInput,
): ImportBlocker | undefined {
  const hasScript = members.some((member) => listTakeoverPrograms(member, input).length > 0);
  if (instance.vips.length > 0 || (hasScript && members.length > 1)) return undefined;
  const reason = hasScript
    ? 'no other director shares its name or ID'
    : 'no script runs when a director becomes master';
  return { location: instance.location, text: `it has no virtual addresses, and ${reason}` };
}

/** Rejects an instance without VIPs whose address only some of its directors can take over. */
export function reportMissingTakeoverScripts(input: ImportInput, notes: ImportNotes): void {
  for (const { members } of input.sharedInstances.filter(({ instance }) => instance.vips.length === 0)) {
    const idle = members.filter((member) => listTakeoverPrograms(member, input).length === 0);
    for (const { director, instance } of idle.length < members.length ? idle : [])
      notes.addError(
        instance.location,
        `instance "${instance.name}" has no virtual addresses, and ${director} runs no script when it becomes master; add the notify script of its peer`,
      );
  }
}
