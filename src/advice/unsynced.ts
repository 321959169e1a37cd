import { movesOf, successorsOf } from '../faults/moves.ts';
import { turnsOn } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import { type Finding, keyAt, type Rule } from './rule.ts';

/** Schedulers with which every director picks the same real server for a connection. */
const ALIKE = ['sh', 'mh'];

/** Returns whether a director can forward connections it has no entry for. Assumed true with a custom configuration. */
function carriesOn(director: LabNode, service: Service): boolean {
  if (director.setup !== undefined || director.keepalived !== undefined || director.manual) return true;
  // IPVS schedules any unknown datagram, but by default only SYN packets for TCP.
  const schedules = service.protocol === 'udp' || turnsOn(director, 'sloppy_tcp');
  return schedules && (ALIKE.includes(service.scheduler) || service.reals.length === 1);
}

export const unsynced: Rule = {
  id: 'unsynced',
  title: 'connections that the other director does not know',
  why: 'Each director knows the connections that it has scheduled itself. After a failover the new master resets the others, and persistent clients may get another real server, unless the old one has sent what it knew: by the sync daemon (ipvsadm(8), --start-daemon). Without it, only packets of a hashing scheduler find their server again, with `net.ipv4.vs.sloppy_tcp: 1` (ipvs-sysctl.rst).',
  instead:
    'Give the VRRP instance `syncdaemon: true` (kernel LVS has it, DPVS has not), or expect that connections break.',
  find: ({ lab }) =>
    lab.vrrp.some((v) => v.syncDaemon)
      ? []
      : lab.scenario.flatMap((step, i): readonly Finding[] => {
          if (step.kind !== 'fault') return [];
          const service = lab.services.find((s) => s.name === step.service);
          const lasts = step.flow === 'survives' ? 'flow' : step.sticks && service?.persistence ? 'sticky' : undefined;
          if (!service || lasts === undefined) return [];
          const heirs = movesOf(lab, step.fault)
            .filter((m) => m.vrrp.addresses.some((a) => a.address === service.vip))
            .flatMap(successorsOf)
            .filter((d) => !carriesOn(d, service));
          if (heirs.length === 0) return [];
          const what = lasts === 'flow' ? 'open connections survive' : 'clients stay at their real servers';
          return [
            {
              at: keyAt('scenario', i, 'fault', lasts),
              message: `${what} ${step.fault.text} only if ${heirs.map((d) => d.name).join(' and ')} knows them, and no sync daemon runs`,
            },
          ];
        }),
};
