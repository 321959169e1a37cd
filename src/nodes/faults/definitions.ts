import { getNode, getPreferredMasters, getService } from '../../core/model/lookup.ts';
import { KERNEL_PROGRAM } from '../../core/model/step.ts';
import { parseAddress } from '../../core/net/cidr.ts';
import { parseDuration } from '../../core/net/duration.ts';
import { getDriver } from '../drivers/index.ts';
import { KEEPALIVED } from '../keepalived/conf.ts';
import {
  getBlockedLinkAdvertEffect,
  getCarrierLossAdvertEffect,
  getLinkRoutingEffect,
  getNetworkRestartBudget,
  getNodeDataPlane,
  getProgramAdvertEffect,
  getProgramRoutingEffect,
  getReelectionBudget,
} from './effects.ts';
import type { FaultDefinition, FaultParameter } from './fault.ts';
import { describeFaultLinks, describeFaultTarget, getDeletedVip, targetsEntireNode } from './fault.ts';

/** The predictions for a fault that causes no failover, and whose effect no configured timer bounds. */
const DEFAULTS = {
  getAdvertEffect: () => 'continue',
  getRoutingEffect: () => 'unchanged',
  getServerEffect: () => 'unbounded',
  isHarmlessOnBackup: false,
  maySkipGarpOnRecovery: () => false,
  staysMaster: () => true,
  getNodeEffect: () => 'running',
} satisfies Partial<FaultDefinition>;

function define(definition: Omit<FaultDefinition, keyof typeof DEFAULTS> & Partial<FaultDefinition>): FaultDefinition {
  return { ...DEFAULTS, ...definition };
}

/**
 * Defines a fault that shapes a node's outgoing traffic. `effectTemplate` completes "traffic from NODE on SEGMENT ...",
 * with `%` for the amount.
 */
function defineShapingFault({
  effectTemplate,
  ...definition
}: Required<Pick<FaultDefinition, 'summary' | 'amount' | 'netem'>> &
  Partial<FaultDefinition> & {
    readonly effectTemplate: string;
  }): FaultDefinition {
  return define({
    ...definition,
    targetKind: 'links',
    describe: (f) => [
      `traffic from ${describeFaultLinks(f)} ${effectTemplate.replace('%', f.amount ?? '')}`,
      `traffic from ${describeFaultLinks(f)} is no longer shaped`,
    ],
  });
}

const BITS_PER_UNIT: Readonly<Record<string, number>> = { bit: 1, kbit: 1e3, mbit: 1e6, gbit: 1e9 };

/** Each parser returns NaN for invalid text. */
const PARSERS = {
  duration: (text: string) => parseDuration(text) ?? Number.NaN,
  size: (text: string) => Number(/^\d+$/.exec(text)?.[0]),
  percentage: (text: string) => Number(/^(\d+(?:\.\d+)?)%$/.exec(text)?.[1]),
  rate: (text: string) => {
    const [, value, unit = ''] = /^(\d+)([kmg]?bit)$/.exec(text) ?? [];
    return Number(value) * Number(BITS_PER_UNIT[unit]);
  },
};

/** Defines a numeric fault parameter with an inclusive range. */
function defineRange(
  quantity: keyof typeof PARSERS,
  { defaultValue, min, max }: { readonly defaultValue: string; readonly min: string; readonly max: string },
): FaultParameter {
  const parse = PARSERS[quantity];
  return {
    expects: `a ${quantity} such as ${defaultValue} (${min} to ${max})`,
    defaultValue,
    isValid: (text) => parse(text) >= parse(min) && parse(text) <= parse(max),
  };
}

const validateTcpServer: NonNullable<FaultDefinition['validate']> = ({ kind, node }, { services }) =>
  services.some((s) => s.protocol === 'tcp' && s.realServers.some((r) => r.node === node))
    ? undefined
    : `${kind} only affects TCP, and "${node}" is not a real server of a TCP service`;

/** The definition of every kind of fault. Each also needs an injector in `deploy/faults/injectors.ts`. */
export const faultDefinitions = {
  kill: define({
    targetKind: 'node or program',
    summary: 'power off the node, or send SIGKILL to the program',
    describe: (f) => [`${describeFaultTarget(f)} is killed`, `${describeFaultTarget(f)} is restarted`],
    getAdvertEffect: (f, _, lab) => getProgramAdvertEffect(lab, f, { direct: 'stop', dataPlane: 'resign' }),
    getRoutingEffect: (f, domain, lab) => getProgramRoutingEffect(lab, f, domain, 'silent'),
    getServerEffect: (f) => (f.program === undefined ? 'silent' : 'refusing'),
    isHarmlessOnBackup: true,
    staysMaster: () => false,
    getNodeEffect: (f) => (targetsEntireNode(f) ? 'exited' : 'running'),
  }),
  stop: define({
    targetKind: 'node or program',
    summary: 'shut down the node gracefully, or send SIGTERM to the program',
    describe: (f) => [`${describeFaultTarget(f)} is stopped`, `${describeFaultTarget(f)} is restarted`],
    getAdvertEffect: (f, _, lab) => getProgramAdvertEffect(lab, f, { direct: 'resign', dataPlane: 'resign' }),
    // On SIGTERM, ospfd and ospf6d flush their LSAs, and bgpd closes its sessions.
    getRoutingEffect: (f, domain, lab) => getProgramRoutingEffect(lab, f, domain, 'notified'),
    getServerEffect: (f) => (f.program === undefined ? 'silent' : 'refusing'),
    isHarmlessOnBackup: true,
    staysMaster: () => false,
    getNodeEffect: (f) => (targetsEntireNode(f) ? 'exited' : 'running'),
  }),
  hang: define({
    targetKind: 'program',
    summary: 'suspend the program (SIGSTOP); NODE/kernel targets the guest kernel',
    describe: (f) => [`${describeFaultTarget(f)} hangs`, `${describeFaultTarget(f)} resumes`],
    // keepalived blocks on a hung data plane, so it goes silent instead of resigning.
    getAdvertEffect: (f, _, lab) => getProgramAdvertEffect(lab, f, { direct: 'stop', dataPlane: 'stop' }),
    getRoutingEffect: (f, domain, lab) => getProgramRoutingEffect(lab, f, domain, 'silent-bfd-up'),
    getServerEffect: () => 'unresponsive',
    isHarmlessOnBackup: true,
    // Client traffic can fill a hung kernel's receive queue, so that it never sees an advert from the other master.
    maySkipGarpOnRecovery: (f) => f.program === KERNEL_PROGRAM,
    getNodeEffect: (f) => (f.program === KERNEL_PROGRAM ? 'stalled' : 'running'),
  }),
  disable: define({
    targetKind: 'program',
    summary: 'kill the program, and keep scripts from starting it again',
    validate: ({ program }) =>
      program === KERNEL_PROGRAM || program === KEEPALIVED
        ? `disable does not apply to ${program}; use kill`
        : undefined,
    describe: (f) => [
      `${describeFaultTarget(f)} is killed and cannot restart`,
      `${describeFaultTarget(f)} is restarted`,
    ],
    getServerEffect: () => 'refusing',
    isHarmlessOnBackup: true,
    staysMaster: () => false,
  }),
  remove: define({
    targetKind: 'director',
    amount: {
      placeholder: 'PATH|ADDRESS',
      expects: 'an absolute path or an address',
      isValid: (t) => t.startsWith('/') || !!parseAddress(t),
    },
    summary: 'take a file, or the route to an address, away from the scripts of the director',
    describe: ({ node, amount }) => [`${node} loses ${amount}`, `${node} has ${amount} again`],
    isHarmlessOnBackup: true,
  }),
  write: define({
    targetKind: 'director',
    amount: { placeholder: 'PATH[:TEXT]', expects: 'an absolute path', isValid: (text) => text.startsWith('/') },
    summary: 'write a file that a script or track_file of the director reads',
    describe: ({ node, amount = '' }) => {
      const [path] = amount.split(':');
      return [`${path} is written on ${node}`, `${path} is restored on ${node}`];
    },
    isHarmlessOnBackup: true,
  }),
  pause: define({
    targetKind: 'node',
    summary: 'freeze all processes of the node, including its guest kernel',
    describe: ({ node }) => [`${node} is paused`, `${node} is resumed`],
    getAdvertEffect: () => 'stop',
    getRoutingEffect: () => 'silent',
    getServerEffect: () => 'unresponsive',
    isHarmlessOnBackup: true,
    // Client traffic can fill a frozen node's receive queue, so the other master's adverts may be dropped.
    maySkipGarpOnRecovery: () => true,
    getNodeEffect: () => 'stalled',
  }),
  starve: define({
    isErratic: true,
    targetKind: 'node',
    // The smallest CPU quota is 1 ms in each period of 100 ms.
    amount: defineRange('percentage', { defaultValue: '5%', min: '1%', max: '100%' }),
    summary: 'limit the node to a percentage of one CPU',
    describe: ({ node, amount }) => [`${node} is limited to ${amount} of a CPU`, `the CPU limit on ${node} is removed`],
    isHarmlessOnBackup: true,
    getNodeEffect: () => 'stalled',
  }),
  cut: define({
    targetKind: 'links',
    summary: 'take the link down in both directions',
    describe: (f) => [
      `the link of ${describeFaultLinks(f)} is cut`,
      `the link of ${describeFaultLinks(f)} is restored`,
    ],
    getAdvertEffect: (f, vrrp, lab) => getCarrierLossAdvertEffect(f, vrrp, lab.vrrp),
    dropsPeerCarrier: true,
    getRoutingEffect: getLinkRoutingEffect,
    getServerEffect: () => 'silent',
    isHarmlessOnBackup: true,
    maySkipGarpOnRecovery: (f, lab) => !getNode(lab, f.node).carrier,
    staysMaster: (f, lab) => !getNode(lab, f.node).carrier,
  }),
  mute: define({
    targetKind: 'links',
    summary: 'drop all traffic from the node; incoming traffic is unaffected',
    describe: (f) => [
      `traffic from ${describeFaultLinks(f)} is dropped`,
      `traffic from ${describeFaultLinks(f)} is restored`,
    ],
    getAdvertEffect: getBlockedLinkAdvertEffect,
    getRoutingEffect: getLinkRoutingEffect,
    getServerEffect: () => 'silent',
    isHarmlessOnBackup: true,
    maySkipGarpOnRecovery: () => true,
  }),
  deaf: define({
    targetKind: 'links',
    summary: 'drop all traffic to the node; outgoing traffic is unaffected',
    describe: (f) => [
      `traffic to ${describeFaultLinks(f)} is dropped`,
      `traffic to ${describeFaultLinks(f)} is restored`,
    ],
    getRoutingEffect: getLinkRoutingEffect,
    getServerEffect: () => 'silent',
    maySkipGarpOnRecovery: () => true,
  }),
  flap: define({
    isErratic: true,
    targetKind: 'links',
    amount: defineRange('duration', { defaultValue: '500ms', min: '1ms', max: '1440m' }),
    summary: 'toggle the link down and up at the given interval',
    describe: (f) => [
      `the link of ${describeFaultLinks(f)} flaps every ${f.amount}`,
      `the link of ${describeFaultLinks(f)} stops flapping`,
    ],
    maySkipGarpOnRecovery: () => true,
  }),
  partition: define({
    targetKind: 'pair',
    validate({ node, other = '' }, lab) {
      const segments = getNode(lab, node).interfaces.map((i) => i.segment);
      const mayBeBridged = lab.nodes.some((n) => n.devices.some((d) => d.kind === 'bridge'));
      return mayBeBridged || getNode(lab, other).interfaces.some((i) => segments.includes(i.segment))
        ? undefined
        : `"${node}" and "${other}" share no segment, and partition does not block routed traffic`;
    },
    summary: 'block traffic between two nodes; all other nodes can still reach both',
    describe: (f) => [`${f.node} and ${f.other} are partitioned`, `${f.node} and ${f.other} are reconnected`],
    getAdvertEffect: (f, vrrp) => {
      const pair = vrrp.members.filter((m) => [f.node, f.other].includes(m.node));
      // Two partitioned backups both still receive the master's adverts.
      return pair.length === 2 && getPreferredMasters(vrrp).some((m) => pair.includes(m)) ? 'split' : 'continue';
    },
    maySkipGarpOnRecovery: () => true,
  }),
  loss: define({
    isErratic: true,
    targetKind: 'links',
    amount: defineRange('percentage', { defaultValue: '10%', min: '0.0001%', max: '100%' }),
    summary: 'drop a percentage of the frames to and from the node',
    describe: (f) => [
      `${describeFaultLinks(f)} has ${f.amount} packet loss`,
      `${describeFaultLinks(f)} no longer has packet loss`,
    ],
  }),
  mtu: define({
    targetKind: 'links',
    amount: defineRange('size', { defaultValue: '1400', min: '576', max: '9000' }),
    summary: 'drop packets of more bytes than this to and from the node, without an ICMP error',
    describe: (f) => [
      `${describeFaultLinks(f)} loses packets over ${f.amount} bytes`,
      `${describeFaultLinks(f)} no longer loses large packets`,
    ],
  }),
  duplicate: defineShapingFault({
    summary: 'duplicate a percentage of the frames from the node',
    amount: defineRange('percentage', { defaultValue: '10%', min: '0.0001%', max: '100%' }),
    effectTemplate: 'has % of its frames duplicated',
    netem: (percentage) => `duplicate ${percentage}`,
  }),
  delay: defineShapingFault({
    // A request takes two round trips, and each can pass the node twice.
    getAddedLatencyMs: ({ amount = '' }) => 4 * PARSERS.duration(amount),
    summary: 'delay traffic from the node',
    // Older versions of tc pass the delay as 32-bit ticks, which overflow at 274 s.
    amount: defineRange('duration', { defaultValue: '50ms', min: '1ms', max: '4m' }),
    effectTemplate: 'is delayed by %',
    netem: (time) => `delay ${parseDuration(time)}ms`,
  }),
  rate: defineShapingFault({
    isErratic: true,
    summary: "limit the node's outgoing bandwidth",
    // netem counts bytes per second, and treats 0 as unlimited.
    amount: defineRange('rate', { defaultValue: '1mbit', min: '8bit', max: '1000gbit' }),
    effectTemplate: 'is limited to %',
    netem: (rate) => `rate ${rate}`,
  }),
  poison: define({
    isErratic: true,
    targetKind: 'node',
    amount: {
      placeholder: 'ADDRESS',
      expects: 'the IPv4 address to claim',
      isValid: (t) => parseAddress(t)?.family === 4,
    },
    summary: "claim another node's address with gratuitous ARP",
    describe: ({ node, amount }) => [`${node} claims ${amount}`, `${node} no longer claims ${amount}`],
  }),
  drain: define({
    targetKind: 'server or routing director',
    summary:
      'set a real server to weight 0 on every director, keeping open connections; or give a director the maximum OSPF metric',
    describe: ({ node }) => [`${node} is drained`, `${node} is returned to service`],
    getRoutingEffect: () => 'notified',
    getServerEffect: () => 'draining',
  }),
  withdraw: define({
    targetKind: 'routing director',
    summary: "withdraw the director's VIPs from OSPF while it keeps running",
    describe: ({ node }) => [`${node} withdraws its VIPs`, `${node} announces its VIPs again`],
    getRoutingEffect: () => 'notified',
  }),
  reload: define({
    targetKind: 'program',
    validate({ node, program }, lab) {
      const { kind, programs = [] } = getNode(lab, node);
      const canReload =
        program === KEEPALIVED ? kind === 'director' : programs.some((p) => p.name === program && p.configPaths);
      return canReload
        ? undefined
        : 'reload only applies to keepalived on a director, and to programs that have `reload`';
    },
    isOneShot: true,
    summary:
      'reload keepalived or a program; for keepalived in a scenario, `with: FILE` supplies a different configuration',
    describe: ({ node, program, configFile }) =>
      configFile
        ? [
            `keepalived on ${node} is reloaded with ${configFile.path}`,
            `keepalived on ${node} is reloaded with its original configuration`,
          ]
        : [`${program} on ${node} is reloaded`, `${program} on ${node} is reloaded again`],
    losslessReason: 'a reload must not interrupt the service',
    isHarmlessOnBackup: true,
  }),
  'restart-network': define({
    targetKind: 'node',
    isOneShot: true,
    summary: "take the node's interfaces down, and bring them up with only the addresses and routes of the lab file",
    describe: ({ node }) => [`the network of ${node} is restarted`, `the network of ${node} is left as it is`],
    getRepairBudget: getNetworkRestartBudget,
    validate(fault, lab) {
      const refusal = `cannot restart the network of "${fault.node}"`;
      if (getNode(lab, fault.node).container)
        return `${refusal} because it is a custom container, with routes that the lab does not know`;
      const dataPlane = getNodeDataPlane(lab, fault);
      return (
        dataPlane &&
        `${refusal} because ${dataPlane.program} drives its interfaces; use stop:${fault.node}/${dataPlane.program}`
      );
    },
  }),
  delvip: define({
    targetKind: 'director',
    amount: { placeholder: 'VIP', expects: 'the VIP to delete', isValid: (text) => parseAddress(text) !== undefined },
    summary: 'delete a VIP from the director, as `ip address del` does',
    describe: ({ node, amount }) => [`${amount} is deleted from ${node}`, `${amount} is restored`],
    getRoutingEffect: (fault, domain, lab) =>
      getDriver(getNode(lab, fault.node)).announces === 'addresses' &&
      domain.services.every((name) => getService(lab, name).vip === getDeletedVip(fault))
        ? 'notified'
        : 'unchanged',
    getRepairBudget: getReelectionBudget,
  }),
  // keepalived does not notice, so the director keeps its VIPs and routes.
  flush: define({
    targetKind: 'director',
    summary: "delete all services from the director's table, as `ipvsadm -C` does",
    describe: ({ node }) => [`the table of ${node} is flushed`, `the table of ${node} is restored`],
    healsByRestart: (fault, lab) => getNodeDataPlane(lab, fault) !== undefined,
    isHarmlessOnBackup: true,
  }),
  slow: define({
    getAddedLatencyMs: ({ amount = '' }) => PARSERS.duration(amount),
    targetKind: 'server',
    amount: defineRange('duration', { defaultValue: '200ms', min: '1ms', max: '1440m' }),
    summary: "delay the real server's responses by up to this long, by repeatedly suspending its programs",
    describe: ({ node, amount }) => [`${node} responds up to ${amount} late`, `${node} responds normally again`],
  }),
  reset: define({
    targetKind: 'server',
    validate: validateTcpServer,
    summary: 'make the real server refuse new connections and reset open ones',
    describe: ({ node }) => [`${node} resets connections`, `${node} accepts connections again`],
    getServerEffect: () => 'refusing',
  }),
  halfopen: define({
    targetKind: 'server',
    validate: validateTcpServer,
    summary: 'let connections to the real server open, but drop their data',
    describe: ({ node }) => [`${node} accepts connections but receives no data`, `${node} receives data again`],
    getServerEffect: () => 'unresponsive',
  }),
} as const;

declare module '../../core/model/step.ts' {
  interface FaultKinds extends Record<keyof typeof faultDefinitions, true> {}
}

export const FAULT_KINDS = Object.keys(faultDefinitions) as readonly (keyof typeof faultDefinitions)[];
