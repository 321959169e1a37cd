import { getCommonTunnel } from '../keepalived/tunnels.ts';
import { isLocalOnlyService, isUnconfiguredPeer } from './directors.ts';
import { findFailingHealthCheck } from './health.ts';
import {
  describeVirtualServer,
  type EntrySource,
  getOriginKey,
  type ImportExclusions,
  type ImportInput,
} from './input.ts';
import { findDuplicateServers } from './omissions.ts';

/** Finds the instances and services that cannot be imported at all, with the reason for each. */
export function findInitialExclusions(input: ImportInput): ImportExclusions {
  const exclusions = new Map<string, { location: EntrySource['location']; text: string }>();
  for (const { name, instance } of input.sharedInstances) {
    const reason =
      instance.importBlocker ??
      (instance.vips.length === 0 ? { location: instance.location, text: 'it has no virtual addresses' } : undefined);
    if (reason)
      exclusions.set(getOriginKey({ kind: 'instance', name }), {
        location: reason.location,
        text: `instance "${instance.name}" was not imported: ${reason.text}`,
      });
  }
  const excludedInstances = input.sharedInstances.filter((s) =>
    exclusions.has(getOriginKey({ kind: 'instance', name: s.name })),
  );
  const directors = input.directors.filter((p) => !isUnconfiguredPeer(p, input.directors)).map((p) => p.config);
  for (const { name, config: service } of input.services) {
    const excludedOwner = excludedInstances.find((s) =>
      s.instance.vips.some((v) => v.address.text === service.vip.text),
    );
    const [unsupported] = [...service.unsupported, ...findDuplicateServers(service)];
    const reason =
      service.importBlocker ??
      (unsupported && { location: unsupported.statement.location, text: unsupported.text }) ??
      (isLocalOnlyService(directors, service)
        ? {
            location: service.location,
            text: 'each director forwards it to a different single server, probably itself, but a lab requires the same real servers on all directors',
          }
        : undefined) ??
      findFailingHealthCheck(service, input.programs) ??
      (excludedOwner && {
        location: service.location,
        text: `its VIP belongs to instance "${excludedOwner.instance.name}", which was not imported`,
      }) ??
      (getCommonTunnel(service) === 'unknown'
        ? {
            location: service.location,
            text: 'a lab file supports one tunnel type per service: ipip, gre, or gue on port 6080',
          }
        : undefined);
    if (reason)
      exclusions.set(getOriginKey({ kind: 'service', name }), {
        location: reason.location,
        text: `${describeVirtualServer(service)} was not imported: ${reason.text}`,
      });
  }
  return exclusions;
}
