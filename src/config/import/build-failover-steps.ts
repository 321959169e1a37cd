import { stripDeviceAlias } from '../keepalived/device-name.ts';
import type { ImportContext } from './context.ts';
import { getInstanceDevice, listTakeoverPrograms, type SharedVrrpInstance } from './directors.ts';
import type { ImportListItem } from './document.ts';
import type { NamedVirtualServer } from './input.ts';
import { buildMailChecks } from './mail.ts';
import { findInferredSegment, type InferredSegment } from './segments.ts';
import { getStandInPath } from './stand-in-paths.ts';
import { NOTIFICATION_LOG } from './stand-ins.ts';
import {
  buildCommandStep,
  buildRequestCheck,
  createStep,
  hasFixedMaster,
  hasPinnedServer,
  listInstanceServices,
  rankMembers,
} from './steps.ts';

/** A fault in the notation of the lab file. */
interface FaultSettings {
  readonly inject: string;
  readonly during?: readonly object[];
  readonly healed?: readonly object[];
}

/** Builds the steps that reload the master under traffic, cut each of its links and kill it. */
export function buildFailoverSteps(context: ImportContext): readonly ImportListItem[] {
  const redundant = context.instances.filter((shared) => shared.members.length > 1);
  const probed = selectOnePerMaster(redundant.filter((shared) => findProbe(shared, context)));
  const [first] = probed;
  if (!first) reportMissingProbe(redundant, context);
  // An instance without VIPs always has a script to check. For the others, one failover of their master is enough.
  const untested = first ? [] : selectOnePerMaster(redundant);
  const unprobed = redundant.filter((shared) => shared.instance.vips.length === 0 || untested.includes(shared));
  return [
    ...buildReloadSteps(first, context),
    ...probed.flatMap((shared) => buildMasterFaultSteps(shared, redundant, context)),
    ...unprobed.flatMap((shared) => buildTakeoverSteps(shared, context)),
  ];
}

/** Cuts each link of an instance's master, and then kills it. */
function buildMasterFaultSteps(
  shared: SharedVrrpInstance,
  redundant: readonly SharedVrrpInstance[],
  context: ImportContext,
): readonly ImportListItem[] {
  const master = getMaster(shared);
  const instances = redundant.filter((other) => getMaster(other) === master);
  const notifications = buildNotifyChecks(shared, context);
  return [
    ...buildCutSteps(shared, instances, context),
    ...(notifications.length > 0 ? [buildNotifyReset(shared)] : []),
    buildFaultStep(shared, { inject: `kill:${master}`, during: notifications }, context),
  ];
}

function reportMissingProbe([shared]: readonly SharedVrrpInstance[], context: ImportContext): void {
  const { notes, services, instances } = context;
  const reason = services.some((s) => hasPinnedServer(s, context))
    ? "the real servers' guessed gateway would go down with the master"
    : 'the lab has no address to send requests to';
  if (shared) notes.warn(shared.instance.location, `traffic during a failover: ${reason}`);
  else if (instances[0]) notes.warn(instances[0].instance.location, 'failover: no other director has this instance');
}

function getMaster(shared: SharedVrrpInstance): string {
  return rankMembers(shared)[0]?.director ?? '';
}

/** In an active-active pair, each director is the master of something. */
function selectOnePerMaster(instances: readonly SharedVrrpInstance[]): readonly SharedVrrpInstance[] {
  return instances.filter((shared) => instances.find((other) => getMaster(other) === getMaster(shared)) === shared);
}

/** Tests a failover without traffic, by stopping keepalived on every director but the backup. */
function buildTakeoverSteps(shared: SharedVrrpInstance, context: ImportContext): readonly ImportListItem[] {
  const [first, second, ...others] = rankMembers(shared).map(({ director }) => director);
  if (first === undefined || second === undefined) return [];
  const expectMaster = (master: string) => ({ check: { master, instance: shared.name } });
  const switchKeepalived = (action: string, directors: readonly string[]) =>
    directors.map((on) => buildCommandStep(on, `svc ${action} keepalived`, `${on} ${action}s keepalived`));
  const handOver = (stopped: readonly string[], successor: string, checks: readonly object[] = []) => [
    ...switchKeepalived('stop', stopped),
    expectMaster(successor),
    ...checks.map((check) => ({ check })),
    ...switchKeepalived('start', stopped),
  ];
  const notifications = buildNotifyChecks(shared, context);
  const toStep = (step: object) => createStep(`a takeover:${shared.name}`, shared.instance.location, step);
  // Without a fixed master, either director may have the role at first.
  const isFixed = hasFixedMaster(shared);
  return [
    ...(isFixed ? [] : handOver([second, ...others], first)).map(toStep),
    ...(notifications.length > 0 ? [buildNotifyReset(shared)] : []),
    ...[...handOver([...others, first], second, notifications), ...(isFixed ? [expectMaster(first)] : [])].map(toStep),
  ];
}

/** Reloads the master of the probed instance under traffic, or else the first director if it has a service. */
function buildReloadSteps(probed: SharedVrrpInstance | undefined, context: ImportContext): readonly ImportListItem[] {
  if (probed) return [buildFaultStep(probed, { inject: `reload:${getMaster(probed)}/keepalived` }, context)];
  const { input, services } = context;
  const [director] = input.directors;
  if (!director || !input.copies.get(director.name)?.keepalived || !services[0]) return [];
  return [createStep('a fault:reload', services[0].config.location, { fault: `reload:${director.name}/keepalived` })];
}

/** Returns the keys of a fault that name what is probed: a service of the instance, or one of its addresses. */
function findProbe(shared: SharedVrrpInstance, context: ImportContext): object | undefined {
  const service = listInstanceServices(shared, context).find((s) => !hasPinnedServer(s, context));
  const target = context.probeTargets.find((t) => t.shared === shared);
  return service ? { service: service.name } : target && { vip: target.address.text, clients: target.client };
}

function buildFaultStep(shared: SharedVrrpInstance, settings: FaultSettings, context: ImportContext): ImportListItem {
  const { services, routedPath } = context;
  const probe = findProbe(shared, context);
  // The automatic checks would include the services whose gateway goes down with the master, so list the others.
  const survivors = services.filter((s) => !hasPinnedServer(s, context));
  const isPartial = survivors.length < services.length;
  const responses = [
    ...(isPartial ? survivors.map(({ name }) => ({ responds: name })) : []),
    ...(routedPath ? [buildRequestCheck(routedPath, context)] : []),
  ];
  const [during, healed] = [settings.during, settings.healed].map((own = []) => {
    const all = [...own, ...responses];
    return all.length > 0 ? all : undefined;
  });
  const step = { fault: { inject: settings.inject, ...probe, during, healed }, probe: isPartial ? false : undefined };
  return createStep(`a fault:${settings.inject}`, shared.instance.location, step);
}

/** Cuts each interface that the master's configuration names. `instances` are those that it is master of. */
function buildCutSteps(
  probed: SharedVrrpInstance,
  instances: readonly SharedVrrpInstance[],
  context: ImportContext,
): readonly ImportListItem[] {
  const cut = new Set<string>();
  const links = instances.flatMap((shared) => {
    const [master] = rankMembers(shared);
    if (!master) return [];
    const tracksPrimary = !master.instance.keywordLocations.has('dont_track_primary');
    const primary = tracksPrimary ? [{ name: getInstanceDevice(master.instance), weight: 0 }] : [];
    const tracked = master.instance.tracked.filter(({ kind }) => kind === 'interface');
    return [...primary, ...tracked].map((link) => ({ ...link, shared }));
  });
  return links.flatMap(({ name, shared }) => {
    const master = getMaster(shared);
    const segment = context.topology.segments.find((s) => s.devices.get(master) === stripDeviceAlias(name));
    if (!segment || cut.has(segment.name)) return [];
    cut.add(segment.name);
    // A weight lowers the priority instead of stopping the adverts, so the step has to expect the failover itself.
    const weighted = links.filter((link) => link.name === name && link.weight).map((link) => link.shared);
    const expectMasters = (affected: readonly SharedVrrpInstance[], rank: number) =>
      affected.map((instance) => ({ master: rankMembers(instance)[rank]?.director, instance: instance.name }));
    const moving = links.filter((link) => link.name === name).map((link) => link.shared);
    const stranded = listStrandedServices(segment, instances, moving, context);
    const expectations = {
      during: [...expectMasters(weighted, 1), ...stranded.map((service) => ({ responds: service.name }))],
      healed: expectMasters(weighted.filter(hasFixedMaster), 0),
    };
    const settings = { inject: `cut:${master}@${segment.name}`, ...expectations };
    return buildFaultStep(findProbe(shared, context) ? shared : probed, settings, context);
  });
}

/** Lists the services whose master keeps their VIP when it loses the segment of their real servers. */
function listStrandedServices(
  segment: InferredSegment,
  instances: readonly SharedVrrpInstance[],
  moving: readonly SharedVrrpInstance[],
  context: ImportContext,
): readonly NamedVirtualServer[] {
  const groups = moving.flatMap(({ instance }) => instance.sync ?? []);
  return instances
    .filter((shared) => !moving.includes(shared) && !groups.some((group) => group === shared.instance.sync))
    .flatMap((shared) => listInstanceServices(shared, context))
    .filter(({ config }) => config.realServers.every(({ address }) => findInferredSegment([segment], address)));
}

/** Empties the log of the backup. Scripts and the mail sink write to it as different users. */
function buildNotifyReset(shared: SharedVrrpInstance): ImportListItem {
  const on = rankMembers(shared)[1]?.director;
  const run = {
    on,
    command: `install -m 666 /dev/null ${NOTIFICATION_LOG}`,
    title: `${on} clears its log of notifications`,
  };
  return createStep(`a command:notify ${on}`, shared.instance.location, { run });
}

/** Expects the stand-ins of the notify scripts to have run on the director that takes over, and its mail. */
function buildNotifyChecks(shared: SharedVrrpInstance, context: ImportContext): readonly object[] {
  const { input } = context;
  const [master, backup] = rankMembers(shared);
  const director = input.directors.find(({ name }) => name === backup?.director);
  if (!backup || !director || shared.members.length > 2) return [];
  const [masterProgram] = master ? listTakeoverPrograms(master, input) : [];
  const programs = listTakeoverPrograms(backup, input);
  if (masterProgram && programs.length === 0)
    context.notes.warn(
      masterProgram.statement.location,
      `the failover of what ${masterProgram.path} does: ${director.name} runs no script when it becomes master`,
    );
  const paths = programs
    .flatMap(({ path }) => getStandInPath(path) ?? [])
    .filter((path) => input.standIns.get(director.name)?.executables.get(path)?.includes(NOTIFICATION_LOG));
  const scriptChecks = [...new Set(paths)].map((path) => ({
    run: { on: director.name, command: `grep -F ${path} ${NOTIFICATION_LOG}`, title: `${path} has run`, within: '3s' },
  }));
  return [...scriptChecks, ...buildMailChecks(director, backup.instance, context)];
}
