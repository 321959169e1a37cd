import { isIPv6 } from 'node:net';
import { findReelectingInstances, NETWORK_RESTART_MS } from '../../cluster/faults/definitions.ts';
import {
  getAnnouncingDomains,
  getDeletedVip,
  getProxyServerPort,
  isDrainedByRoutes,
  type TimestampUs,
  targetsEntireNode,
} from '../../cluster/faults/fault.ts';
import { getShortFaultMs, toLastingFault } from '../../cluster/faults/short-faults.ts';
import { ignoreObservationError, ObservationError } from '../../core/errors/observation-error.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findVrrpInstanceByAddress,
  getAddressFamily,
  getLinks,
  getNode,
  getNodeAddresses,
  getNodeMacs,
  getNodeVrrpInstances,
  getVirtualMacs,
  toChangedMac,
} from '../../core/model/lookup.ts';
import type { Fault, FaultKind } from '../../core/model/step.ts';
import { masterDownIntervalMs } from '../../core/model/vrrp.ts';
import { macToLinkLocal } from '../../core/net/cidr.ts';
import { parseDuration } from '../../core/net/duration.ts';
import { groupBy } from '../../core/util/lists.ts';
import { scriptCommand, shellCommand } from '../../core/util/shell.ts';
import { includesAddress } from '../../nodes/base/devices.ts';
import type { BalancerAdmin } from '../../programs/drivers/driver.ts';
import type { LabExecutor } from '../lab-executor.ts';
import { waitFor } from '../wait.ts';
import { setDirectorDrained } from './drain.ts';
import {
  addBridgeRules,
  addServerFilter,
  applyShaping,
  buildDropRules,
  getFaultPorts,
  getFaultTableName,
  mustKeepPortsUp,
  removeBridgeRules,
  removeServerFilter,
  setCableState,
  setLinkState,
  setMacs,
  sharesKernel,
} from './links.ts';
import {
  buildVipCommands,
  configureFrr,
  disconnectNode,
  findDrainObstacle,
  findRoutingObstacle,
  findServerMemberships,
  freezeContainer,
  limitCpu,
  listServerPrograms,
  powerOff,
  requireCpuLimit,
  stopNode,
  updateServerWeight,
} from './node.ts';
import {
  crashProgram,
  findProgramObstacle,
  restartFaultTarget,
  resumeProgram,
  reviveKeepalived,
  signalProgram,
} from './program.ts';
import { findReloadObstacle, healReload, injectReload, type ReloadInjection } from './reload.ts';
import { buildHealthCheckDropRules, changeProxyServers } from './servers.ts';

/** Injects and heals one kind of fault in a running lab. */
interface FaultInjector {
  /** Returns why the fault would have no effect on the lab as it is now. Changes nothing. */
  findObstacle?(executor: LabExecutor, fault: Fault, activeFaults: readonly Fault[]): Promise<string | undefined>;
  /** Cuts off what a node could say while `inject` takes effect. Returns undefined if that is not necessary. */
  silence?(executor: LabExecutor, fault: Fault): Promise<TimestampUs | undefined>;
  /**
   * Injects the fault alongside the other active faults.
   * @throws ObservationError if it has no effect.
   */
  inject(executor: LabExecutor, fault: Fault, otherFaults: readonly Fault[]): Promise<TimestampUs | ReloadInjection>;
  /** Heals the fault, leaving the other active faults in place. Safe to call if it is not active. */
  heal(executor: LabExecutor, fault: Fault, otherFaults: readonly Fault[], bootTimeoutMs: number): Promise<TimestampUs>;
}

/** Injects and heals the faults that are implemented with netem. */
const netemInjector: FaultInjector = {
  inject: (executor, fault, others) => applyShaping(executor, fault, [...others, fault]),
  heal: applyShaping,
};

/** Creates the injector of a fault that drops frames in the fabric, from its nftables rules. */
function createDropInjector(buildRules: (lab: Lab, fault: Fault) => readonly string[]): FaultInjector {
  return {
    inject: (executor, fault) => addBridgeRules(executor, fault, buildRules(executor.lab, fault)),
    heal: removeBridgeRules,
  };
}

/** Creates the injector of a fault that changes what a director's scripts depend on, from the commands that do and undo that. */
function createDependencyInjector(inject: BuildCommand, heal: BuildCommand): FaultInjector {
  return {
    inject: (executor, { node, amount = '' }) => executor.runTimed(node, inject(amount)),
    async heal(executor, fault, others) {
      const timeUs = await executor.runTimed(fault.node, heal(fault.amount ?? ''));
      await reviveKeepalived(executor, fault, others);
      return timeUs;
    },
  };
}

type BuildCommand = (amount: string) => readonly string[];

/** Injects the fault that has the same effect, and heals it again. A recovery after an abort may find it still active. */
const shortFaultInjector: FaultInjector = {
  async inject(executor, fault, others) {
    const lasting = toLastingFault(fault);
    const injector = faultInjectors[lasting.kind];
    const silencedUs = await injector.silence?.(executor, lasting);
    const injected = await injector.inject(executor, lasting, others);
    await executor.engine.clock.sleep(getShortFaultMs(fault), executor.signal);
    await injector.heal(executor, lasting, others, 0);
    return silencedUs ?? injected;
  },
  heal(executor, fault, others, bootTimeoutMs) {
    const lasting = toLastingFault(fault);
    const isStillWanted = others.some(({ kind, node }) => kind === lasting.kind && node === lasting.node);
    return isStillWanted
      ? executor.nowUs()
      : faultInjectors[lasting.kind].heal(executor, lasting, others, bootTimeoutMs);
  },
};

/** The injector for each kind of fault. */
export const faultInjectors: Readonly<Record<FaultKind, FaultInjector>> = {
  kill: {
    findObstacle: findProgramObstacle,
    silence: async (executor, f) => (targetsEntireNode(f) ? disconnectNode(executor, f.node) : undefined),
    async inject(executor, fault, others) {
      if (!targetsEntireNode(fault)) return signalProgram(executor, fault, 'kill');
      await setCableState(executor, fault, others, 'down');
      return powerOff(executor, fault.node);
    },
    async heal(executor, fault, others, bootTimeoutMs) {
      await setCableState(executor, fault, others, 'up');
      return restartFaultTarget(executor, fault, others, bootTimeoutMs);
    },
  },
  stop: {
    findObstacle: findProgramObstacle,
    inject: (executor, f) =>
      f.program === undefined ? stopNode(executor, f.node) : signalProgram(executor, f, 'stop'),
    async heal(executor, fault, others, bootTimeoutMs) {
      const timeUs = await restartFaultTarget(executor, fault, others, bootTimeoutMs);
      if (getNode(executor.lab, fault.node).isBlank || targetsUserProgram(executor.lab, fault))
        await reviveKeepalived(executor, fault, others);
      return timeUs;
    },
  },
  hang: {
    findObstacle: findProgramObstacle,
    inject: (executor, f) => signalProgram(executor, f, 'hang'),
    async heal(executor, fault, others) {
      const timeUs = await resumeProgram(executor, fault);
      if (targetsUserProgram(executor.lab, fault)) await reviveKeepalived(executor, fault, others);
      return timeUs;
    },
  },
  disable: {
    findObstacle: findProgramObstacle,
    async inject(executor, fault) {
      const script = 'touch "/run/disabled-$1"; [ ! -e "/usr/sbin/$1" ] || chmod a-x "/usr/sbin/$1"';
      await executor.run(fault.node, shellCommand(script, fault.program ?? ''));
      return signalProgram(executor, fault, 'kill');
    },
    async heal(executor, fault, others, bootTimeoutMs) {
      const script = 'rm -f "/run/disabled-$1"; [ ! -e "/usr/sbin/$1" ] || chmod a+x "/usr/sbin/$1"';
      await executor.run(fault.node, shellCommand(script, fault.program ?? ''));
      const timeUs = await restartFaultTarget(executor, fault, others, bootTimeoutMs);
      await reviveKeepalived(executor, fault, others);
      return timeUs;
    },
  },
  crash: {
    findObstacle: findProgramObstacle,
    inject: crashProgram,
    async heal(executor, fault, others) {
      // The unit may have reached its start limit, or have no Restart=.
      const timeUs = await executor.runTimed(fault.node, ['svc', 'start', fault.program ?? '']);
      await reviveKeepalived(executor, fault, others);
      return timeUs;
    },
  },
  // Unlike `ip route`, `ip rule` does not infer the family from the address.
  'remove-dependency': createDependencyInjector(
    (target) =>
      isIPv6(target)
        ? shellCommand('ip -6 rule add to "$1" unreachable || ip route add unreachable "$1"', target)
        : shellCommand(
            'case $1 in /*) mv "$1" "$1.removed" ;; *) ip rule add to "$1" unreachable || ip route add unreachable "$1" ;; esac',
            target,
          ),
    (target) =>
      isIPv6(target)
        ? shellCommand('ip -6 rule del to "$1" unreachable || ip route del unreachable "$1" || true', target)
        : shellCommand(
            'case $1 in /*) [ ! -e "$1.removed" ] || mv "$1.removed" "$1" ;; *) ip rule del to "$1" unreachable || ip route del unreachable "$1" || true ;; esac',
            target,
          ),
  ),
  write: createDependencyInjector(
    (target) =>
      shellCommand(
        '[ ! -e "$1" ] || cp "$1" "$1.before"; mkdir -p "$(dirname "$1")"; touch "$1.written"; echo "$2" > "$1"',
        ...target.split(/:(.*)/s, 2),
      ),
    (target) =>
      shellCommand(
        'rm "$1.written" || exit 0; if [ -e "$1.before" ]; then cat "$1.before" > "$1"; else rm -f "$1"; fi; rm -f "$1.before"',
        ...target.split(':', 1),
      ),
  ),
  pause: {
    // A guest kernel freezes with its node, and reads the adverts that it missed when it resumes. A shared one keeps
    // receiving them too, but must not forward or reply.
    async silence(executor, fault) {
      if (!sharesKernel(executor, fault.node)) return undefined;
      const segments = executor.lab.segments.map(({ name }) => name);
      return addBridgeRules(executor, fault, [], buildDropRules(executor.lab, { ...fault, segments }, 'iifname'));
    },
    inject: (executor, { node }) => freezeContainer(executor, node),
    async heal(executor, fault) {
      const { node } = fault;
      const timeUs = await executor.nowUs();
      if (sharesKernel(executor, node)) await removeBridgeRules(executor, fault);
      await executor.engine.unpause(executor.getContainerId(node)).catch((error: Error) => {
        if (!/not (paused|running)/.test(error.message)) throw error;
      });
      return timeUs;
    },
  },
  stall: shortFaultInjector,
  bounce: shortFaultInjector,
  'cpu-limit': {
    async inject(executor, { node, amount = '' }) {
      const timeUs = await executor.nowUs();
      const share = Number.parseFloat(amount) / 100;
      await limitCpu(executor, node, share);
      await requireCpuLimit(executor, node, share);
      return timeUs;
    },
    async heal(executor, { node }) {
      const timeUs = await executor.nowUs();
      // If the engine does not support CPU limits, there is nothing to undo.
      await limitCpu(executor, node, 0).catch(ignoreObservationError);
      return timeUs;
    },
  },
  cut: {
    async inject(executor, f) {
      const { lab } = executor;
      const blockedUs = mustKeepPortsUp(executor, f.node)
        ? await addBridgeRules(executor, f, buildDropRules(lab, f, 'oifname'), buildDropRules(lab, f, 'iifname'))
        : undefined;
      const downUs = await setLinkState(executor, f, 'down');
      return blockedUs ?? downUs;
    },
    async heal(executor, f) {
      // A peer resolves its neighbour as soon as it has carrier, so the link must pass frames by then.
      const unblockedUs = mustKeepPortsUp(executor, f.node) ? await removeBridgeRules(executor, f) : undefined;
      const upUs = await setLinkState(executor, f, 'up');
      return unblockedUs ?? upUs;
    },
  },
  'drop-egress': {
    inject: (executor, f) => addBridgeRules(executor, f, [], buildDropRules(executor.lab, f, 'iifname')),
    heal: removeBridgeRules,
  },
  'drop-ingress': createDropInjector((lab, fault) => buildDropRules(lab, fault, 'oifname')),
  flap: {
    inject(executor, fault) {
      const mode = mustKeepPortsUp(executor, fault.node) ? 'forwarding' : 'carrier';
      const args = [getMarkerPath(fault), mode, toSeconds(fault), ...getFaultPorts(executor.lab, fault)];
      return executor.runTimedInFabric(scriptCommand('flap', 'on', ...args));
    },
    async heal(executor, fault) {
      const mode = mustKeepPortsUp(executor, fault.node) ? 'forwarding' : 'carrier';
      const args = [getMarkerPath(fault), mode, ...getFaultPorts(executor.lab, fault)];
      await executor.runInFabric(scriptCommand('flap', 'off', ...args));
      return executor.nowUs();
    },
  },
  partition: createDropInjector((lab, { node, other = '' }) => {
    const segments = lab.segments.map((s) => s.name);
    // Match on the source address, because frames that pass through a netem hop do not arrive on the sender's port.
    const buildPairRules = (from: string, to: string) =>
      buildDropRules(lab, { node: to, segments }, 'oifname').flatMap((rule) =>
        buildSenderMatches(lab, from).map((match) => `${match} ${rule}`),
      );
    return [...buildPairRules(node, other), ...buildPairRules(other, node)];
  }),
  isolate: createDropInjector((lab, { node }) => {
    const servers = lab.nodes.filter(({ kind }) => kind === 'realserver');
    const byFamily = groupBy(servers.flatMap(getNodeAddresses), getAddressFamily);
    // Direct routing shows only in the MAC address, and a server behind a router only in the IP address.
    const matches = [
      `ether daddr { ${servers.flatMap((server) => getNodeMacs(server)).join(', ')} }`,
      ...[...byFamily].map(([family, addresses]) => `${family === 4 ? 'ip' : 'ip6'} daddr { ${addresses.join(', ')} }`),
    ];
    const rules = buildDropRules(lab, { node, segments: lab.segments.map(({ name }) => name) }, 'iifname');
    return rules.flatMap((rule) => matches.map((match) => `${match} ${rule}`));
  }),
  loss: createDropInjector((lab, fault) => {
    const randomDrop = buildRandomDrop(fault.amount ?? '');
    return getFaultPorts(lab, fault).flatMap((p) => [`iifname "${p}" ${randomDrop}`, `oifname "${p}" ${randomDrop}`]);
  }),
  mtu: createDropInjector((lab, fault) => {
    const rules = [...buildDropRules(lab, fault, 'iifname'), ...buildDropRules(lab, fault, 'oifname')];
    // In a bridge's hooks, the length excludes the Ethernet header, as an MTU does.
    return rules.map((rule) => `meta length > ${Number(fault.amount)} ${rule}`);
  }),
  duplicate: netemInjector,
  delay: netemInjector,
  rate: netemInjector,
  'arp-spoof': {
    async findObstacle(executor, { node, amount = '' }) {
      const device = getNode(executor.lab, node).interfaces[0]?.name ?? '';
      const addresses = await executor.run(node, ['ip', 'addr', 'show', 'dev', device, 'to', amount]);
      return addresses.trim() === '' ? undefined : `${node} already has ${amount}`;
    },
    inject(executor, { node, amount = '' }) {
      const device = getNode(executor.lab, node).interfaces[0]?.name ?? '';
      const script = `ip addr add $1/32 dev $2; arping -q -U -c 2 -w 1 -I $2 -s $1 $1 || true; ip addr show dev $2 | grep -qF "inet $1/"`;
      return executor.runTimed(node, shellCommand(script, amount, device));
    },
    async heal(executor, { node, amount = '' }) {
      const device = getNode(executor.lab, node).interfaces[0]?.name ?? '';
      const { startedAtUs } = await executor.tryRunTimed(node, ['ip', 'addr', 'del', `${amount}/32`, 'dev', device]);
      // The wrong entries would otherwise outlast the fault until they fail their next reachability probe.
      await Promise.all(executor.lab.nodes.map((n) => executor.tryRun(n.name, ['ip', 'neigh', 'flush', 'to', amount])));
      return startedAtUs;
    },
  },
  'change-mac': {
    inject: (executor, fault) => setMacs(executor, fault, toChangedMac),
    heal: (executor, fault) => setMacs(executor, fault, (mac) => mac),
  },
  drain: {
    findObstacle: async (executor, fault, activeFaults) => {
      const { lab } = executor;
      if (getProxyServerPort(fault) !== undefined) return undefined;
      if (getAnnouncingDomains(lab, fault.node).length > 0) return findRoutingObstacle(executor, fault, activeFaults);
      return isDrainedByRoutes(lab, getNode(lab, fault.node)) ? undefined : findDrainObstacle(executor, fault.node);
    },
    inject: (executor, fault, others) => setDrained(executor, fault, others, true),
    heal: (executor, fault, others) => setDrained(executor, fault, others, false),
  },
  unhealthy: {
    async inject(executor, fault, others) {
      const timeUs = await changeProxyServers(executor, fault, 'unhealthy', others);
      await addBridgeRules(executor, fault, buildHealthCheckDropRules(executor.lab, fault));
      return timeUs;
    },
    async heal(executor, fault, others) {
      const timeUs = await removeBridgeRules(executor, fault);
      await changeProxyServers(executor, fault, 'unhealthy', others, true);
      return timeUs;
    },
  },
  withdraw: {
    findObstacle: findRoutingObstacle,
    inject: (executor, { node }) => configureFrr(executor, node, buildVipCommands(executor.lab, node, 'no ')),
    heal: (executor, { node }) => configureFrr(executor, node, buildVipCommands(executor.lab, node, '')),
  },
  reload: { findObstacle: findReloadObstacle, inject: injectReload, heal: healReload },
  'restart-network': {
    inject(executor, { node }) {
      const links = getLinks(getNode(executor.lab, node)).map(({ name }) => name);
      const restart = scriptCommand('restart-network', String(NETWORK_RESTART_MS / 1000), ...links);
      // In its own session, the script brings the links up again even if this process is killed.
      return executor.runTimed(node, ['setsid', '--fork', '--wait', ...restart]);
    },
    heal: (executor) => executor.nowUs(),
  },
  'delete-vip': {
    async inject(executor, fault) {
      const vip = getDeletedVip(fault);
      if (findVrrpInstanceByAddress(executor.lab, vip) && !(await hasVrrpAddress(executor, fault.node, vip)))
        throw new ObservationError(`${fault.node} does not have ${vip}; delete it from the master`);
      return runAdminCommand(executor, fault.node, (admin) => admin.changeVip('delete', vip));
    },
    // After a failover, adding the VIP again would put it on two directors.
    heal: async (executor, fault) =>
      (await isRestoredByVrrp(executor, fault))
        ? executor.nowUs()
        : runAdminCommand(executor, fault.node, (admin) => admin.changeVip('restore', getDeletedVip(fault))),
  },
  flush: {
    inject: (executor, { node }) => runAdminCommand(executor, node, (admin) => admin.changeTable('flush')),
    heal: (executor, { node }) => runAdminCommand(executor, node, (admin) => admin.changeTable('restore')),
  },
  slow: {
    async findObstacle(executor, { node }, activeFaults) {
      const other = activeFaults.find((f) => f.kind === 'slow' && f.node === node);
      if (other) return `${other.text} is already active`;
      const pids = await executor.run(node, scriptCommand('program-pids', ...listServerPrograms(executor.lab, node)));
      return pids.trim() === '' ? `no server that the lab starts is running on ${node}` : undefined;
    },
    inject(executor, fault) {
      const programs = listServerPrograms(executor.lab, fault.node);
      return executor.runTimed(fault.node, scriptCommand('slow', 'on', toSeconds(fault), ...programs));
    },
    async heal(executor, { node }) {
      await executor.run(node, scriptCommand('slow', 'off', ...listServerPrograms(executor.lab, node)));
      return executor.nowUs();
    },
  },
  reset: {
    inject: (executor, f) => addServerFilter(executor, f, 'reset'),
    heal: removeServerFilter,
  },
  close: {
    inject: (executor, f) => addServerFilter(executor, f, 'reset'),
    heal: removeServerFilter,
  },
  'drop-payload': {
    inject: (executor, f) => addServerFilter(executor, f, 'silence'),
    heal: removeServerFilter,
  },
};

function targetsUserProgram(lab: Lab, { node, program }: Fault): boolean {
  return getNode(lab, node).programs?.some(({ name }) => name === program) === true;
}

async function setDrained(executor: LabExecutor, fault: Fault, others: readonly Fault[], isDrained: boolean) {
  const { lab } = executor;
  const { node } = fault;
  if (isDrainedByRoutes(lab, getNode(lab, node))) return setDirectorDrained(executor, fault, others, isDrained);
  const timeUs = await changeProxyServers(executor, fault, 'drain', others, !isDrained);
  if (getProxyServerPort(fault) !== undefined || findServerMemberships(lab, node).length === 0) return timeUs;
  return updateServerWeight(executor, node, (admin, service, server) =>
    isDrained ? admin.setWeight(service, server, 0) : admin.restoreWeight(service, server, server.weight),
  );
}

/** Returns a fault's duration as a number of seconds, for `sleep`. */
function toSeconds({ amount = '' }: Fault): string {
  return String((parseDuration(amount) ?? 0) / 1000);
}

/** Returns the path of the file that exists while the link is flapping. */
function getMarkerPath(fault: Fault): string {
  return `/lab/${getFaultTableName(fault)}`;
}

/**
 * Builds nftables matches for the frames that a node sends. Virtual MACs are shared between directors, so those frames
 * are also matched by source IP address.
 */
function buildSenderMatches(lab: Lab, name: string): readonly string[] {
  const node = getNode(lab, name);
  const addresses = [...getNodeAddresses(node), ...getLinks(node).map((l) => macToLinkLocal(l.mac))];
  const virtualMacList = [...new Set(getNodeVrrpInstances(lab, node).flatMap(getVirtualMacs))].join(', ');
  const matchVirtualMac = (protocol: string, family: 4 | 6) =>
    `ether saddr { ${virtualMacList} } ${protocol} saddr { ${addresses.filter((a) => getAddressFamily(a) === family).join(', ')} }`;
  const families = ([4, 6] as const).filter((f) => addresses.some((a) => getAddressFamily(a) === f));
  return [
    `ether saddr { ${getNodeMacs(node).join(', ')} }`,
    ...(virtualMacList === '' ? [] : families.map((f) => matchVirtualMac(f === 4 ? 'ip' : 'ip6', f))),
  ];
}

/** Builds the nftables statement that drops a percentage of frames, such as `2.5%`. */
export function buildRandomDrop(percentage: string): string {
  const outcomes = 1_000_000_000;
  const threshold = Math.round((Number.parseFloat(percentage) / 100) * outcomes);
  // nft rejects a comparison with a number that numgen cannot generate.
  return threshold < outcomes ? `numgen random mod ${outcomes} < ${threshold} counter drop` : 'counter drop';
}

function runAdminCommand(executor: LabExecutor, node: string, build: (admin: BalancerAdmin) => readonly string[]) {
  return executor.runTimed(node, build(executor.getAdmin(node)));
}

/** Returns whether a director has a VRRP address. A director that is also a real server always has it on lo. */
async function hasVrrpAddress(executor: LabExecutor, node: string, vip: string): Promise<boolean> {
  if (!executor.running.nodes.get(node)?.running) return false;
  const addresses = await executor.getAdmin(node).listAddresses();
  const linkAddresses = addresses.filter((a) => a.interface !== 'lo');
  return includesAddress(linkAddresses, vip);
}

/** Returns whether VRRP has put the VIP on some director, waiting for an election if the fault causes one. */
async function isRestoredByVrrp(executor: LabExecutor, fault: Fault): Promise<boolean> {
  const { lab } = executor;
  const vip = getDeletedVip(fault);
  const members = findVrrpInstanceByAddress(lab, vip)?.members ?? [];
  const timeoutMs = Math.max(0, ...findReelectingInstances(lab, fault).map((vrrp) => masterDownIntervalMs(vrrp, 1)));
  const hasHolder = async () =>
    (await Promise.all(members.map(({ node }) => hasVrrpAddress(executor, node, vip)))).includes(true);
  return waitFor(executor, hasHolder, { timeoutMs, intervalMs: 100 });
}
