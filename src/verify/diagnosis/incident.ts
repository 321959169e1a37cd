import { createStopFault } from '../../cluster/faults/fault.ts';
import { getNetworkStack } from '../../cluster/provision/files.ts';
import type { CheckResult } from '../../core/events.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findNodeByAddress,
  getAddressFamily,
  getAnyService,
  getDirectors,
  getNode,
  getRoutingDomains,
  getServiceVrrpInstances,
  listServices,
} from '../../core/model/lookup.ts';
import { isVirtualService, type Service, type VirtualService } from '../../core/model/service.ts';
import { type Fault, isSelected, KEEPALIVED, listStepFaults, type Step } from '../../core/model/step.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import type { Packet } from '../../core/net/packet.ts';
import type { ConfigWarning } from '../../programs/common/log.ts';
import { findMachineSupport } from '../../programs/drivers/index.ts';
import type { ServiceTable } from '../../programs/drivers/table-entry.ts';
import { getConfigLog } from '../analysis/logs.ts';
import { getOutageBudget } from '../prediction/allowances.ts';
import { listPhases, type Phase } from '../prediction/phases.ts';
import type { Recording } from '../recording/recording.ts';
import type { Cause, Suspect } from './causes.ts';
import { listAddresses, listNodeSuspects, lookUpRoute } from './node-settings.ts';
import type { NodeSnapshot, OfflineSnapshot } from './node-snapshot.ts';

export const SNAPSHOT_ACTION_NAME = 'snapshot nodes';
export const SEARCH_ACTION_NAME = 'confirm the cause';

/**
 * Returns the programs that a step expects to be down, because an earlier command left them stopped. An SNAT step
 * expects that only of a keepalived whose peer takes over.
 */
function findStoppedPrograms({ scenario, vrrp }: Lab, step: Step | undefined): readonly Fault[] {
  if (step?.kind !== 'check' && step?.kind !== 'snat') return [];
  const stopped = new Map<string, Fault>();
  for (const earlier of scenario.slice(0, scenario.indexOf(step))) {
    if (earlier.kind !== 'check' || earlier.expect.kind !== 'run') continue;
    const { node, command } = earlier.expect.run;
    const hasPeer = vrrp.some(({ members }) => members.length > 1 && members.some((m) => m.node === node));
    for (const [, action, program = ''] of command.matchAll(/\bsvc (start|stop) ([\w.-]+)/g)) {
      const fault = createStopFault(node, program);
      if (action === 'start') stopped.delete(fault.text);
      else if (step.kind === 'check' || (hasPeer && program === 'keepalived')) stopped.set(fault.text, fault);
    }
  }
  return [...stopped.values()];
}

/** The settings that injected faults change on purpose. */
const FAULT_EFFECTS: readonly Cause[] = ['program', 'firewall'];

/** A failed check, with the recording up to its verdict and the state of the nodes. */
export class Incident {
  readonly lab: Lab;
  readonly recording: Recording;
  readonly failure: CheckResult;
  readonly step: Step | undefined;
  /** The latest of the active faults. */
  readonly fault: Fault | undefined;
  /** Set if the latest change of the step has healed this fault. */
  readonly healedFault: Fault | undefined;
  /** When the latest fault of the run was injected or healed, or 0. */
  readonly faultChangeUs: number;
  /** The service that failed, and the same as `service` if it is a virtual one. */
  readonly target: Service | undefined;
  readonly service: VirtualService | undefined;
  readonly instances: readonly VrrpInstance[];
  readonly directors: readonly string[];
  /** The nodes of the service's real servers. */
  readonly servers: readonly string[];
  readonly snapshots: ReadonlyMap<string, NodeSnapshot>;
  readonly #stoppedPrograms: readonly Fault[];
  /** Every setting that can affect the service, on any node. */
  readonly suspects: readonly Suspect[];

  constructor(recording: Recording, failure: CheckResult, snapshots: readonly (NodeSnapshot | OfflineSnapshot)[]) {
    const { lab } = recording;
    const step = recording.stepAt();
    this.lab = lab;
    this.recording = recording;
    this.failure = failure;
    this.step = step;
    this.fault = recording.faultsAt().at(-1);
    const change = recording.entries('fault').at(-1);
    this.faultChangeUs = change?.timeUs ?? 0;
    this.healedFault = step && listStepFaults(step).find(({ text }) => change?.healed && text === change.spec);
    this.#stoppedPrograms = findStoppedPrograms(lab, step);
    this.directors = getDirectors(lab).map((director) => director.name);
    this.snapshots = new Map(snapshots.filter((s) => 'output' in s).map((snapshot) => [snapshot.node, snapshot]));

    const target = step?.kind === 'check' ? step.expect : step;
    const names = [failure.service, failure.about?.service, target && 'service' in target ? target.service : ''];
    const selected = step?.kind === 'fault' ? listServices(lab).filter((s) => isSelected(step, s)) : [];
    const [service] = [...names.flatMap((name) => listServices(lab).filter((s) => s.name === name)), ...selected];
    const subjectInstances = lab.vrrp.filter((instance) => instance.name === failure.subject);
    const related = service ? getServiceVrrpInstances(lab, service) : lab.vrrp;
    this.target = service;
    this.service = service && isVirtualService(service) ? service : undefined;
    this.servers = this.service?.realServers.map(({ node }) => node) ?? [];
    this.instances = subjectInstances.length > 0 ? subjectInstances : related;

    const scopes = [
      ...this.instances.map((instance) => instance.name),
      ...(service ? [service] : listServices(lab)).flatMap((s) => [s.name, s.vip]),
      `IPv${getAddressFamily(service?.vip ?? lab.snat.find((rule) => rule.name === failure.subject)?.to ?? '')}`,
    ];
    this.suspects = snapshots
      .flatMap((snapshot) => ('output' in snapshot ? listNodeSuspects(lab, snapshot) : snapshot.differences))
      .filter(({ scope }) => scope === undefined || scopes.includes(scope))
      .filter((suspect) => !this.#isIntended(suspect));
  }

  /** Returns whether a setting is an expected effect of the step's fault, or of an earlier command. */
  #isIntended({ node, cause, scope, correction }: Suspect): boolean {
    const { fault, lab } = this;
    const stopped = this.#stoppedPrograms.filter((p) => p.node === node);
    if (cause === 'program' && stopped.some(({ program = '' }) => correction?.keywords?.includes(program))) return true;
    // A director withdraws its route by removing the VIP.
    if (fault && cause === 'address' && scope) return getRoutingDomains(lab).some((d) => d.members.includes(node));
    const isFaultEffect = FAULT_EFFECTS.includes(cause) || (cause === 'link' && correction !== undefined);
    return isFaultEffect && this.recording.faultsAt().some((f) => f.node === node);
  }

  /** Returns whether the scenario has broken something on a node on purpose. */
  isFaulty(node: string): boolean {
    return this.findFault(node) !== undefined;
  }

  /** Returns whether a node has a fault because of which it should get no traffic. */
  isDown(node: string): boolean {
    const kind = this.findFault(node)?.kind;
    return kind !== undefined && !['reload', 'flush', 'delete-vip'].includes(kind);
  }

  findFault(node: string): Fault | undefined {
    return [...this.#stoppedPrograms, ...this.recording.faultsAt()].findLast((fault) => fault.node === node);
  }

  /** Returns the suspects on some nodes, in the order of `causes`. */
  findSuspects(nodes: readonly string[], ...causes: readonly Cause[]): readonly Suspect[] {
    return causes.flatMap((cause) => this.suspects.filter((s) => s.cause === cause && nodes.includes(s.node)));
  }

  /** Returns the route that a node takes to an address, or an empty text. Undefined if its kernel was not asked, or does not decide. */
  findRoute(node: string, address: string, source?: string): string | undefined {
    const snapshot = this.snapshots.get(node);
    if (!snapshot || !this.#usesKernel(node)) return undefined;
    return lookUpRoute(snapshot, address, source);
  }

  /** Returns whether a node gets no answer when it asks for the MAC address of a next hop. */
  isUnresolved(node: string, address: string): boolean {
    const owner = findNodeByAddress(this.lab, address)?.name ?? node;
    if (this.findRoute(node, address)?.startsWith('local') || address.startsWith('fe80:')) return false;
    if (this.snapshots.get(node)?.unresolved?.includes(address)) return true;
    if (!this.snapshots.has(owner)) return this.isFaulty(owner);
    return [...this.snapshots.keys()].every((other) => this.#usesKernel(other) && !this.hasAddress(other, address));
  }

  /** A snapshot does not show the addresses and routes of DPVS. */
  #usesKernel(name: string): boolean {
    const node = getNode(this.lab, name);
    return getNetworkStack(this.lab, node).addresses && !findMachineSupport(node);
  }

  /** Describes the drop counters of a node's kernel that are above 0. */
  describeDrops(node: string): string | undefined {
    const counters = this.snapshots.get(node)?.drops ?? [];
    return counters.length > 0 ? `the kernel of ${node} counts dropped packets: ${counters.join(', ')}` : undefined;
  }

  /** Returns whether a node's kernel had an address at the time of the failure. */
  hasAddress(node: string, address: string): boolean {
    const snapshot = this.snapshots.get(node);
    return snapshot !== undefined && listAddresses(snapshot).some((row) => row.address === address);
  }

  /** Lists the addresses and ports on which a node listens. Undefined if they are unknown. */
  listSockets(node: string, protocol: string): readonly string[] | undefined {
    const lines = ['tcp', 'udp'].includes(protocol)
      ? this.snapshots.get(node)?.output.listeners.split('\n')
      : undefined;
    return lines
      ?.filter((line) => line.startsWith(protocol))
      .flatMap((line) => /\S+:\d+/.exec(line.replace(/%[\w.-]+/, ''))?.[0] ?? []);
  }

  /** Returns the phase that has injected the latest of the active faults. */
  findPhase(): Phase | undefined {
    const { lab, step, fault } = this;
    return step?.kind === 'fault' ? listPhases(lab, step).find((p) => p.fault === fault) : undefined;
  }

  /** Returns the outage that the timers allow for the latest of the active faults. */
  findBudget() {
    const phase = this.findPhase();
    return phase && this.target && getOutageBudget(phase, getAnyService(phase.lab, this.target.name));
  }

  readStepPackets(): readonly Packet[] {
    return this.recording.packets({ startUs: this.recording.stepStartUs });
  }

  /** Returns a director's table at a moment, by default its latest, even if it is no longer being recorded. */
  readTable(node: string, timeUs = Infinity): ServiceTable | undefined {
    return this.recording.entries('table').findLast((entry) => entry.node === node && entry.timeUs <= timeUs)?.table;
  }

  readLog(node: string): readonly string[] {
    return this.recording.logs(node).map(({ text }) => text);
  }

  /** Returns keepalived's warnings about the files of a director. */
  readWarnings(node: string): readonly ConfigWarning[] {
    return getConfigLog(KEEPALIVED).read(getNode(this.lab, node), this.readLog(node)).warnings;
  }
}
