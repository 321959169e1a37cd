import { subnetContains } from '../../core/net/cidr.ts';
import { isVipUnmanaged } from '../keepalived/unmanaged-vip.ts';
import { buildFailoverSteps } from './build-failover-steps.ts';
import { buildHealthSteps } from './build-health-steps.ts';
import { buildLocalServerSteps } from './build-local-server-steps.ts';
import { buildSnatSteps } from './build-snat.ts';
import { buildTrackerSteps } from './build-tracker-steps.ts';
import type { ImportContext } from './context.ts';
import { findHighestPriorityMember, type SharedVrrpInstance } from './directors.ts';
import type { ImportListItem } from './document.ts';
import { buildRequestCheck, createStep, hasPinnedServer, listInstanceServices } from './steps.ts';

/** Builds the steps that exercise each mechanism of the configuration. */
export function buildImportedScenario(context: ImportContext): readonly ImportListItem[] {
  const { services, instances, probeTargets, routedPaths } = context;
  const electionSteps = services.some((s) => hasPinnedServer(s, context)) ? instances.flatMap(buildElectionSteps) : [];
  const hasOwnAddresses = (shared: SharedVrrpInstance) =>
    shared.instance.vips.some(({ address }) => !services.some(({ config }) => config.vip.text === address.text));
  const health = buildHealthSteps(context);
  const failover = buildFailoverSteps(context);
  return [
    ...electionSteps,
    ...services.map(
      ({ name }): ImportListItem => ({ key: 'contract', value: name, origin: { kind: 'service', name } }),
    ),
    ...buildSnatSteps(context),
    ...instances
      .filter((shared) => hasOwnAddresses(shared) || listInstanceServices(shared, context).length === 0)
      .map(({ name }): ImportListItem => ({ key: 'contract', value: name, origin: { kind: 'instance', name } })),
    ...probeTargets.map(({ name }) => createStep(`a request:${name}`, undefined, { contract: name })),
    ...buildUnmanagedVipSteps(context),
    ...buildScriptFormatSteps(context),
    ...routedPaths.map((path) =>
      createStep(`a request:${path.address.text}`, undefined, buildRequestCheck(path, context)),
    ),
    // Faults come first: after a command with `probe: false`, they cannot rely on the declared weights and priorities.
    ...health.faults,
    ...failover.faults,
    ...health.commands,
    ...buildLocalServerSteps(context),
    ...buildTrackerSteps(context),
    ...failover.commands,
  ];
}

/** Makes the highest-priority director master despite nopreempt, because the real servers use it as their gateway. */
function buildElectionSteps(shared: SharedVrrpInstance): readonly ImportListItem[] {
  const preferred = findHighestPriorityMember(shared);
  const backups = shared.members.filter((m) => m !== preferred);
  if (!preferred || preferred.instance.startsAsMaster || shared.instance.preempt || backups.length === 0) return [];
  const origin = { kind: 'instance', name: shared.name } as const;
  const command = 'svc stop keepalived && svc start keepalived';
  return [
    ...backups.map((m) => ({ value: { run: { on: m.director, command }, probe: false }, origin })),
    { key: 'check', value: { master: preferred.director, instance: shared.name }, origin },
  ];
}

/** Asks for the VIPs that no statement assigns. Nothing replies, so the lab fails as the real cluster would. */
function buildUnmanagedVipSteps({ input, topology }: ImportContext): readonly ImportListItem[] {
  const neighbours = [...topology.clients, { name: 'gw', assignments: topology.router }];
  const services = input.services.filter((s) =>
    input.directors.every(({ config }) => isVipUnmanaged(config, s.config)),
  );
  return [...new Map(services.map(({ config }) => [config.vip.text, config])).values()].flatMap(({ vip, location }) => {
    const from = neighbours.find((node) => node.assignments.some(({ subnet }) => subnetContains(subnet, vip)))?.name;
    const arp = { address: vip.text, from, replies: 1 };
    return from === undefined ? [] : createStep(`an ARP request:${vip.text}`, location, { arp });
  });
}

/** Tests the first line of each script that keepalived would skip silently. The step passes once the script is repaired. */
function buildScriptFormatSteps({ input }: ImportContext): readonly ImportListItem[] {
  return [...input.standIns].flatMap(([on, { unexecutable }]) =>
    [...unexecutable].map(([path, { reason, location }]) => {
      const command = `head -n 1 ${path} | grep -x '#![[:print:]]*'`;
      const title = `keepalived on ${on} can execute ${path} (the import found that ${reason})`;
      return createStep(`the test of a script:${on} ${path}`, location, { run: { on, command, title } });
    }),
  );
}
