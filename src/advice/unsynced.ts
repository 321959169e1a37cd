import { movesOf, successorsOf } from '../faults/moves.ts';
import { turnsOn } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import { keyAt, type LintFinding, type LintRule } from './rule.ts';

/** Schedulers with which every director picks the same real server for a connection. */
const ALIKE = ['sh', 'mh'];

/** Returns whether a director can forward connections it has no entry for. Assumed true with a custom configuration. */
function carriesOn(director: LabNode, service: Service): boolean {
  if (director.setup !== undefined || director.keepalived !== undefined || director.manual) return true;
  // IPVS schedules any unknown datagram, but by default only SYN packets for TCP.
  const schedules = service.protocol === 'udp' || turnsOn(director, 'sloppy_tcp');
  return schedules && (ALIKE.includes(service.scheduler) || service.reals.length === 1);
}

export const unsynced: LintRule = {
  id: 'unsynced',
  title: 'connections that are not synchronized between directors',
  why: 'A director knows only the connections it scheduled. Unless the sync daemon replicates them (ipvsadm(8), --start-daemon), the new master resets established connections after a failover, and persistent clients may reach a different real server. Without the daemon, connections survive only with a hashing scheduler and `net.ipv4.vs.sloppy_tcp: 1` (ipvs-sysctl.rst).',
  instead:
    'Set `syncdaemon: true` on the VRRP instance (supported by IPVS but not DPVS), or expect connections to break.',
  find: ({ lab }) =>
    lab.vrrp.some((v) => v.syncDaemon)
      ? []
      : lab.scenario.flatMap((step, i): readonly LintFinding[] => {
          if (step.kind !== 'fault') return [];
          const service = lab.services.find((s) => s.name === step.service);
          const lasts = step.flow === 'survives' ? 'flow' : step.sticks && service?.persistence ? 'sticky' : undefined;
          if (!service || lasts === undefined) return [];
          const heirs = movesOf(lab, step.fault)
            .filter((m) => m.vrrp.addresses.some((a) => a.address === service.vip))
            .flatMap(successorsOf)
            .filter((d) => !carriesOn(d, service));
          if (heirs.length === 0) return [];
          const what = lasts === 'flow' ? 'established connections survive' : 'clients keep their real servers after';
          return [
            {
              at: keyAt('scenario', i, 'fault', lasts),
              message: `${what} ${step.fault.text} only if connection state is replicated to ${heirs.map((d) => d.name).join(' and ')}, but no sync daemon runs`,
            },
          ];
        }),
};
