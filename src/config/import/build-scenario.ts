import type { ImportContext } from './context.ts';
import { findHighestPriorityMember, type SharedVrrpInstance } from './directors.ts';
import type { ImportListItem } from './document.ts';
import type { NamedVirtualServer } from './input.ts';

/** Builds the steps that test failover. Returns none if the default scenario, which tests each contract, is enough. */
export function buildImportedScenario(context: ImportContext): readonly ImportListItem[] {
  const { services, instances, topology, pinnedServers, notes } = context;
  if (services.length === 0) return buildVrrpOnlySteps(context);
  const listServices = ({ instance }: SharedVrrpInstance) =>
    services.filter((s) => instance.vips.some((v) => v.address.text === s.config.vip.text));
  const hasPinnedServer = ({ config }: NamedVirtualServer) =>
    config.realServers.flatMap((r) => topology.servers.get(r.address.text) ?? []).some((s) => pinnedServers.has(s));
  const redundant = instances.filter((s) => s.members.length > 1);
  const shared = redundant.find((s) => listServices(s).length > 0) ?? redundant[0];
  if (!shared) return [];
  const steps = services.some(hasPinnedServer) ? buildElectionSteps(shared) : [];
  for (const { name } of services) steps.push({ key: 'contract', value: name, origin: { kind: 'service', name } });
  const candidates = listServices(shared);
  const service = candidates.find((s) => !hasPinnedServer(s));
  if (service && services.some(hasPinnedServer)) {
    // The automatic checks would include the services whose gateway goes down with the master, so list the others.
    const others = redundant.flatMap(listServices).filter((s) => s !== service && !hasPinnedServer(s));
    const responses = others.length > 0 ? others.map(({ name }) => ({ responds: name })) : undefined;
    const { value, origin } = buildFailoverStep(shared, {
      service: service.name,
      during: responses,
      healed: responses,
    });
    steps.push({ value: { fault: value, probe: false }, origin });
  } else if (service) steps.push(buildFailoverStep(shared, { service: service.name }));
  else if (candidates.length > 0)
    notes.warn(
      shared.instance.location,
      "failover is not tested: the real servers' guessed gateway would go down with the master",
    );
  return steps;
}

function buildVrrpOnlySteps({ instances, probeTarget, notes }: ImportContext): readonly ImportListItem[] {
  const steps: ImportListItem[] = [];
  for (const shared of instances) {
    const maxPriority = Math.max(...shared.members.map((m) => m.priority));
    const candidates = shared.members.filter((m) => m.priority === maxPriority).map((m) => m.director);
    if (candidates.length < 2) steps.push(buildMasterCheck(shared));
    else
      notes.warn(
        shared.instance.location,
        `the master of "${shared.name}" is not checked: ${candidates.join(' and ')} have priority ${maxPriority}, so whichever starts first remains master`,
      );
  }
  if (probeTarget) steps.push(buildFailoverStep(probeTarget.shared, { vip: probeTarget.address.text }));
  return steps;
}

/** Makes the highest-priority director master despite nopreempt, because the real servers use it as their gateway. */
function buildElectionSteps(shared: SharedVrrpInstance): ImportListItem[] {
  const preferred = findHighestPriorityMember(shared);
  if (!preferred || preferred.instance.startsAsMaster || shared.instance.preempt) return [];
  const origin = { kind: 'instance', name: shared.name } as const;
  const command = 'svc stop keepalived && svc start keepalived';
  const backups = shared.members.filter((m) => m !== preferred);
  return [
    ...backups.map((m) => ({ value: { run: { on: m.director, command }, probe: false }, origin })),
    buildMasterCheck(shared),
  ];
}

function buildMasterCheck(shared: SharedVrrpInstance): ImportListItem {
  return {
    key: 'check',
    value: { master: findHighestPriorityMember(shared)?.director, instance: shared.name },
    origin: { kind: 'instance', name: shared.name },
  };
}

function buildFailoverStep(shared: SharedVrrpInstance, settings: object): ImportListItem {
  return {
    key: 'fault',
    value: { inject: `kill:${findHighestPriorityMember(shared)?.director}`, ...settings },
    origin: { kind: 'lab', name: 'the scenario', part: 'fault' },
  };
}
