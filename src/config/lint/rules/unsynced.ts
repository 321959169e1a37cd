import { isIpvsSysctlEnabled } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { isSelected } from '../../../core/model/step.ts';
import { getPossibleSuccessors, predictFailovers } from '../../../nodes/faults/failovers.ts';
import { type LintFinding, type LintRule, locateKey } from '../rule.ts';

/** Schedulers with which every director picks the same real server for a connection. */
const DETERMINISTIC_SCHEDULERS = ['sh', 'mh'];

/** Returns whether a director can forward connections it has no entry for. Assumed true with a custom configuration. */
function canAdoptConnections(director: LabNode, service: VirtualService): boolean {
  if (director.setup !== undefined || director.keepalived !== undefined || director.manual) return true;
  // IPVS schedules any unknown datagram, but by default only SYN packets for TCP.
  const schedulesMidFlow = service.protocol === 'udp' || isIpvsSysctlEnabled(director, 'sloppy_tcp');
  return schedulesMidFlow && (DETERMINISTIC_SCHEDULERS.includes(service.scheduler) || service.realServers.length === 1);
}

export const unsyncedRule: LintRule = {
  id: 'unsynced',
  title: 'connections that are not synchronized between directors',
  reason:
    'A director knows only the connections it scheduled. Unless the sync daemon replicates them (ipvsadm(8), --start-daemon), the new master resets established connections after a failover, and persistent clients may reach a different real server. Without the daemon, connections survive only with a hashing scheduler and `net.ipv4.vs.sloppy_tcp: 1` (ipvs-sysctl.rst).',
  fix: 'Set `syncdaemon: true` on the VRRP instance (supported by IPVS but not DPVS), or expect connections to break.',
  find: ({ lab }) =>
    lab.vrrp.some((v) => v.syncDaemon)
      ? []
      : lab.scenario.flatMap((step, i): readonly LintFinding[] => {
          if (step.kind !== 'fault') return [];
          const service = lab.services.find((s) => isSelected(step, s));
          const [fault] = step.faults;
          const expectsPersistence = step.expectsSameServer && service?.persistence !== undefined;
          if (!service || (step.flow !== 'survives' && !expectsPersistence)) return [];
          const expectationKey = step.flow === 'survives' ? 'flow' : 'sticky';
          const successors = predictFailovers(lab, fault)
            .filter((m) => m.vrrp.addresses.some((a) => a.address === service.vip))
            .flatMap(getPossibleSuccessors)
            .filter((d) => !canAdoptConnections(d, service));
          if (successors.length === 0) return [];
          const expectation =
            expectationKey === 'flow' ? 'established connections survive' : 'clients keep their real servers after';
          return [
            {
              location: locateKey('scenario', i, 'fault', expectationKey),
              message: `${expectation} ${fault.text} only if connection state is replicated to ${successors.map((d) => d.name).join(' and ')}, but no sync daemon runs`,
            },
          ];
        }),
};
