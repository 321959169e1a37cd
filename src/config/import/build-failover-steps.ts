import type { RealServerConfig } from '../keepalived/config-model.ts';
import { stripDeviceAlias } from '../keepalived/device-name.ts';
import { listSnatRulesAfterTakeover } from './build-snat.ts';
import type { ImportContext } from './context.ts';
import { getInstanceDevice, listTakeoverPrograms, type SharedVrrpInstance } from './directors.ts';
import { type ImportListItem, toYamlMap } from './document.ts';
import type { NamedVirtualServer } from './input.ts';
import { buildMailChecks } from './mail.ts';
import { findInferredSegment, type InferredSegment } from './segments.ts';
import { getStandInPath } from './stand-in-paths.ts';
import { NOTIFICATION_LOG } from './stand-ins.ts';
import {
  buildCommandStep,
  buildRequestCheck,
  createStep,
  findMovingService,
  hasFixedMaster,
  hasPinnedServer,
  listInstanceServices,
  rankMembers,
  type StepGroups,
} from './steps.ts';

/** A fault and its expectations, in the notation of the lab file. */
interface FaultSettings {
  readonly inject: string;
  /** The instances that fail over. */
  readonly moves?: readonly SharedVrrpInstance[];
  readonly during?: readonly object[];
  readonly healed?: readonly object[];
}

/** Builds the steps that reload the master under traffic, cut each of its links and kill it. */
export function buildFailoverSteps(context: ImportContext): StepGroups {
  const redundant = context.instances.filter((shared) => shared.members.length > 1);
  const served = redundant.filter((shared) => findMovingService(shared, context));
  // A fault step requires every service to recover, which one with a pinned server does only if its master returns.
  const recovers = redundant.every((shared) => hasFixedMaster(shared) || !listPinnedServices(shared, context)[0]);
  const probed = recovers ? selectOnePerMaster(served) : [];
  if (!probed[0]) reportMissingProbe(redundant, context);
  // A takeover without traffic tests each script that moves an address, each master that no fault step kills, and SNAT.
  const spared = selectOnePerMaster(redundant).filter(
    (s) =>
      !probed.some((p) => getMaster(p) === getMaster(s)) || buildSnatContracts(s, getMaster(s), context).length > 0,
  );
  const unprobed = redundant.filter((shared) => shared.instance.vips.length === 0 || spared.includes(shared));
  return {
    faults: [
      ...buildReloadSteps(served[0], context),
      ...probed.flatMap((shared) => buildMasterFaultSteps(shared, redundant, context)),
    ],
    commands: unprobed.flatMap((shared) => buildTakeoverSteps(shared, context)),
  };
}

/** Cuts each link of an instance's master, and then kills it. */
function buildMasterFaultSteps(
  shared: SharedVrrpInstance,
  redundant: readonly SharedVrrpInstance[],
  context: ImportContext,
): readonly ImportListItem[] {
  const master = getMaster(shared);
  const instances = redundant.filter((other) => getMaster(other) === master);
  // Among several backups, the fault step accepts more than one successor.
  const notifications = shared.members.length > 2 ? [] : buildNotifyChecks(shared, context);
  return [
    ...buildCutSteps(shared, instances, context),
    ...(notifications.length > 0 ? [buildNotifyReset(shared)] : []),
    buildFaultStep(shared, { inject: `kill:${master}`, moves: instances, during: notifications }, context),
  ];
}

function reportMissingProbe([shared]: readonly SharedVrrpInstance[], context: ImportContext): void {
  const { notes, services, instances, topology } = context;
  const noProbe =
    topology.snat.length > 0 ? 'SNAT is only tested before and after it' : 'the lab has no address to send requests to';
  const reason = services.some((s) => hasPinnedServer(s, context))
    ? "the real servers' guessed gateway would go down with the master"
    : noProbe;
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

/** Builds the SNAT steps for the time when a director has replaced the master of an instance. */
function buildSnatContracts(shared: SharedVrrpInstance, director: string, context: ImportContext): readonly object[] {
  return listSnatRulesAfterTakeover(getMaster(shared), director, context).map((contract) => ({ contract }));
}

/** Tests a failover without traffic, by stopping keepalived on every director but the backup. */
function buildTakeoverSteps(shared: SharedVrrpInstance, context: ImportContext): readonly ImportListItem[] {
  const [first, second, ...others] = rankMembers(shared).map(({ director }) => director);
  if (first === undefined || second === undefined) return [];
  const expectMaster = (master: string) => ({ check: { master, instance: shared.name } });
  const switchKeepalived = (action: string, directors: readonly string[]) =>
    directors.map((on) => buildCommandStep(on, `svc ${action} keepalived`, `${on} ${action}s keepalived`));
  const handOver = (stopped: readonly string[], successor: string, steps: readonly object[] = []) => [
    ...switchKeepalived('stop', stopped),
    expectMaster(successor),
    ...steps,
    ...switchKeepalived('start', stopped),
  ];
  const notifications = buildNotifyChecks(shared, context);
  const responses = listInstanceServices(shared, context).flatMap((service) =>
    hasPinnedServer(service, context) ? [] : { responds: service.name },
  );
  const afterTakeover = [
    ...[...notifications, ...responses].map((check) => ({ check })),
    ...buildSnatContracts(shared, second, context),
  ];
  const otherTakeovers = others.flatMap((director) => {
    const contracts = buildSnatContracts(shared, director, context);
    const stopped = [...others.filter((other) => other !== director), second, first];
    return contracts.length > 0 ? handOver(stopped, director, contracts) : [];
  });
  const toStep = (step: object) => createStep(`a takeover:${shared.name}`, shared.instance.location, step);
  // Without a fixed master, either director may have the role at first.
  const isFixed = hasFixedMaster(shared);
  const masterContracts = buildSnatContracts(shared, first, context);
  // The SNAT rules may depend on another instance.
  const needsElection = !isFixed || (masterContracts.length > 0 && !context.instances.every(hasFixedMaster));
  return [
    ...(needsElection ? handOver([second, ...others], first, masterContracts) : []).map(toStep),
    ...(notifications.length > 0 ? [buildNotifyReset(shared)] : []),
    ...[
      ...handOver([...others, first], second, afterTakeover),
      ...otherTakeovers,
      ...(isFixed ? [expectMaster(first)] : []),
    ].map(toStep),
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

function listPinnedServices(shared: SharedVrrpInstance, context: ImportContext): readonly NamedVirtualServer[] {
  return listInstanceServices(shared, context).filter((service) => hasPinnedServer(service, context));
}

function buildFaultStep(
  { instance }: SharedVrrpInstance,
  { inject, moves = [], ...expectations }: FaultSettings,
  context: ImportContext,
): ImportListItem {
  const { topology, pinnedServers, routedPaths } = context;
  const pinned = moves.flatMap((shared) => listPinnedServices(shared, context));
  const isPinned = ({ address }: RealServerConfig) =>
    [...pinnedServers].some((server) => server === topology.servers.get(address.text));
  const outage = toYamlMap(
    pinned.map((s) => [s.name, s.config.realServers.every(isPinned) ? 'until-healed' : 'partial']),
  );
  const [during, healed] = [expectations.during, expectations.healed].map((own = []) => {
    const all = [...own, ...routedPaths.map((path) => buildRequestCheck(path, context))];
    return all.length > 0 ? all : undefined;
  });
  const fault = (outage ?? during ?? healed) ? { inject, outage, during, healed } : inject;
  const guesses = pinned.map(({ name }) => `${name} does not survive ${inject}, because of its real servers' gateway`);
  return { ...createStep(`a fault:${inject}`, instance.location, { fault }), guesses };
}

/** Cuts each link that the master tracks, or that leads to real servers. `instances` are those that it is master of. */
function buildCutSteps(
  probed: SharedVrrpInstance,
  instances: readonly SharedVrrpInstance[],
  context: ImportContext,
): readonly ImportListItem[] {
  const master = getMaster(probed);
  const { segments } = context.topology;
  const links = instances.flatMap((shared) =>
    listTrackedInterfaces(shared).flatMap(({ name, weight }) => {
      const segment = segments.find(({ devices }) => devices.get(master) === stripDeviceAlias(name));
      return segment ? { segment, weight, shared } : [];
    }),
  );
  const expectMasters = (affected: readonly SharedVrrpInstance[], rank: number) =>
    affected.map((instance) => ({ master: rankMembers(instance)[rank]?.director, instance: instance.name }));
  return [...new Set([...links.map(({ segment }) => segment), ...segments])].flatMap((segment) => {
    const trackers = links.filter((link) => link.segment === segment);
    const groups = trackers.flatMap(({ shared }) => shared.instance.sync ?? []);
    const moves = instances.filter(
      (s) => trackers.some((t) => t.shared === s) || groups.some((g) => g === s.instance.sync),
    );
    const staying = instances.filter((shared) => !moves.includes(shared));
    const stranded = listStrandedServices(segment, staying, context);
    if (moves.length === 0 && !isUntrackedLinkTestable(master, segment, stranded, context)) return [];
    // A weight lowers the priority instead of stopping the adverts, so the step has to expect the failover itself.
    const weighted = trackers.flatMap(({ weight, shared }) => (weight ? shared : []));
    const settings = {
      inject: `cut:${master}@${segment.name}`,
      moves,
      during: [...expectMasters(weighted, 1), ...stranded.map((service) => expectRealServers(service, context))],
      healed: expectMasters(weighted.filter(hasFixedMaster), 0),
    };
    return buildFaultStep(moves[0] ?? probed, settings, context);
  });
}

/** Lists the interfaces whose state affects an instance on its master. */
function listTrackedInterfaces(shared: SharedVrrpInstance): readonly { name: string; weight?: number | undefined }[] {
  const { instance } = rankMembers(shared)[0] ?? shared;
  const primary = instance.keywordLocations.has('dont_track_primary') ? [] : [{ name: getInstanceDevice(instance) }];
  return [...primary, ...instance.tracked.filter(({ kind }) => kind === 'interface')];
}

/** Returns whether cutting a link that no instance tracks would show a defect. A link that the lab guessed would not. */
function isUntrackedLinkTestable(
  master: string,
  segment: InferredSegment,
  stranded: readonly NamedVirtualServer[],
  context: ImportContext,
): boolean {
  const service = stranded.find((s) => !hasPinnedServer(s, context));
  const director = context.input.directors.find(({ name }) => name === master);
  if (!service || !director || !segment.devices.has(master)) return false;
  const known = [...director.config.staticAddresses, ...(director.machine?.addresses ?? [])];
  if (known.some(({ address }) => findInferredSegment([segment], address))) return true;
  context.notes.warn(
    service.config.location,
    `the loss of ${master}'s link to the real servers: no instance tracks it, and the configuration has no address on it`,
  );
  return false;
}

/** Lists the services whose master keeps their VIP when it loses the segment of their real servers. */
function listStrandedServices(
  segment: InferredSegment,
  staying: readonly SharedVrrpInstance[],
  context: ImportContext,
): readonly NamedVirtualServer[] {
  return staying
    .flatMap((shared) => listInstanceServices(shared, context))
    .filter(({ config }) => config.realServers.every(({ address }) => findInferredSegment([segment], address)));
}

/** Expects a response that does not come from the sorry server. */
function expectRealServers({ name, config }: NamedVirtualServer, { topology }: ImportContext): object {
  const nodes = config.realServers.flatMap(({ address }) => topology.servers.get(address.text)?.name ?? []);
  return { responds: name, by: config.sorry && [...new Set(nodes)] };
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
  if (!backup || !director) return [];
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
