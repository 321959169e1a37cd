import {
  describeVirtualServer,
  type GeneratedLine,
  getOriginKey,
  type ImportExclusions,
  type ImportInput,
} from './given.ts';
import { findFailingHealthCheck } from './health.ts';
import { findDuplicateServers } from './omissions.ts';
import { isLocalOnlyService, isUnconfiguredPeer } from './parties.ts';
import { getCommonTunnel } from './tunnels.ts';

/** Finds the instances and services that cannot be imported at all, with the reason for each. */
export function findInitialExclusions(input: ImportInput): ImportExclusions {
  const exclusions = new Map<string, { place: GeneratedLine['place']; text: string }>();
  for (const { name, instance } of input.shared) {
    const reason =
      instance.beyond ??
      (instance.vips.length === 0 ? { place: instance.place, text: 'it has no virtual addresses' } : undefined);
    if (reason)
      exclusions.set(getOriginKey({ kind: 'instance', name }), {
        place: reason.place,
        text: `instance "${instance.name}" was not imported: ${reason.text}`,
      });
  }
  const excludedInstances = input.shared.filter((s) =>
    exclusions.has(getOriginKey({ kind: 'instance', name: s.name })),
  );
  const directors = input.parties.filter((p) => !isUnconfiguredPeer(p, input.parties)).map((p) => p.director);
  for (const { name, virtual: service } of input.services) {
    const excludedOwner = excludedInstances.find((s) =>
      s.instance.vips.some((v) => v.address.text === service.vip.text),
    );
    const [unsupported] = [...service.unsupported, ...findDuplicateServers(service)];
    const reason =
      service.beyond ??
      (unsupported && { place: unsupported.at.place, text: unsupported.text }) ??
      (isLocalOnlyService(directors, service)
        ? {
            place: service.place,
            text: 'each director forwards it to a different single server, probably itself, but a lab requires the same real servers on all directors',
          }
        : undefined) ??
      findFailingHealthCheck(service, input.programs) ??
      (excludedOwner && {
        place: service.place,
        text: `its VIP belongs to instance "${excludedOwner.instance.name}", which was not imported`,
      }) ??
      (getCommonTunnel(service) === 'unknown'
        ? {
            place: service.place,
            text: 'a lab file supports one tunnel type per service: ipip, gre, or gue on port 6080',
          }
        : undefined);
    if (reason)
      exclusions.set(getOriginKey({ kind: 'service', name }), {
        place: reason.place,
        text: `${describeVirtualServer(service)} was not imported: ${reason.text}`,
      });
  }
  return exclusions;
}
