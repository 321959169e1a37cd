import { setMaxListeners } from 'node:events';
import { ObservationError } from '../../core/errors/observation-error.ts';
import { listUndeclaredVips } from '../../core/model/derived-services.ts';
import type { Lab } from '../../core/model/lab.ts';
import { findVrrpInstanceByAddress, getDirectors } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { getAdvertSegments, type VrrpInstance } from '../../core/model/vrrp.ts';
import { describeJournalEntry, FOLLOW_JOURNAL_COMMAND, readJournal } from '../../deploy/changes.ts';
import type { RunningLab } from '../../deploy/lab-state.ts';
import { includesAddress } from '../../nodes/base/devices.ts';
import type { InstanceMasters, LabMoment, NodeStatus, Timeline } from '../../report/page/data.ts';
import { toServiceViews } from '../../report/page/tables.ts';
import { buildTimeline } from '../../report/page/timeline.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { isFullCaptureCommand, type PacketCapture, startPacketCapture } from '../../runtime/fabric/capture.ts';
import { getCurrentMasters } from '../../verify/analysis/directors.ts';
import { findAdvertSenders, findMasterIntervals } from '../../verify/analysis/vrrp-sender.ts';
import { createLogCollector, createMonitors } from '../../verify/collect/monitors.ts';
import { Recorder } from '../../verify/collect/recorder.ts';
import type { RecordingEntry } from '../../verify/recording/entries.ts';
import { packetHistoryUs, type Recording } from '../../verify/recording/recording.ts';
import { LiveProbe, type ProbeCallbacks } from './probe.ts';

/** The span of the timeline. */
const WINDOW_MS = 30_000;
/** More than the window can hold, so no samples are dropped. */
const MAX_SAMPLES = 10_000;
/** Matches VRRP adverts and address announcements. `FILTER` also matches them inside a VLAN. */
const FAILOVER_TRAFFIC = 'arp or icmp6 or ip proto 112 or ip6 proto 112';
const FILTER = `${FAILOVER_TRAFFIC} or (vlan and (${FAILOVER_TRAFFIC}))`;
/** How often the monitors look for changes. */
const MONITOR_INTERVAL_MS = 200;
/** How long a director may take to report its table. */
const TABLE_TIMEOUT_MS = 3000;
/** A table can be missing for this long because its monitor is starting, or the engine has yet to report an exit. */
const MISSING_TABLE_MS = 2000;
/** Stands for the fabric where a collector needs the name of a node. */
const FABRIC = '(fabric)';

export interface RecorderCallbacks extends ProbeCallbacks {
  /** Called when `getMoment` may have a new result. */
  readonly onChange: () => void;
  /** Called when a director that is not master sends an advert. `advance` then finds the new masters. */
  readonly onElection: () => void;
  readonly onSample: (entry: RecordingEntry<'sample'>) => void;
}

/**
 * Records the last 30 seconds of a running lab in memory, with the collectors of a test. It captures only failover
 * traffic, and its probe and monitors are slower.
 */
export class LiveRecorder extends Recorder {
  readonly probe: LiveProbe;
  readonly #abortController: AbortController;
  readonly #capture: PacketCapture;
  readonly #callbacks: RecorderCallbacks;
  readonly #monitors: ReturnType<typeof createMonitors>;
  readonly #logs: readonly ReturnType<typeof createLogCollector>[];
  /** The lab with its scenario, whose steps may name further VIPs. */
  readonly #declaredLab: Lab;
  /** The containers as of the last `update`. */
  #containers: RunningLab['nodes'];
  /** How far the engine's wall clock is ahead of the local clock. */
  #clockOffsetUs = 0;
  #masters: readonly InstanceMasters[] = [];
  #activeChanges: readonly string[] = [];
  #journalReading = Promise.resolve();
  /** The directors whose tables are not being recorded, and since when. */
  readonly #missingSinceMs: Map<string, number>;
  readonly #absentVips = new Map<string, readonly string[]>();
  /** The monitors and directors that have not answered the last `requestReadings`. */
  readonly #busySources = new Set<object>();

  /** Starts the capture. `update` and `requestReadings` start the collectors. */
  static async open(engine: Engine, running: RunningLab, callbacks: RecorderCallbacks, signal: AbortSignal) {
    const { lab, fabric } = running;
    // The capture is also the recording's clock, so a lab without VRRP needs one too.
    const segments = lab.vrrp[0] ? lab.vrrp.flatMap(getAdvertSegments) : lab.segments.slice(0, 1).map((s) => s.name);
    let onPackets = () => {};
    const options = { signal, filter: FILTER };
    const capture = await startPacketCapture(engine, fabric.id, [...new Set(segments)], () => onPackets(), options);
    const recorder = new LiveRecorder(engine, running, capture, callbacks);
    onPackets = () => recorder.#detectElection();
    return recorder;
  }

  private constructor(engine: Engine, running: RunningLab, capture: PacketCapture, callbacks: RecorderCallbacks) {
    const abortController = new AbortController();
    const { signal } = abortController;
    setMaxListeners(0, signal);
    // The monitors would skip readings that the scenario's first step does not need.
    super(engine, { ...running, lab: { ...running.lab, scenario: [] } }, signal, { capture, labRemoved: signal });
    this.#abortController = abortController;
    this.#capture = capture;
    this.#callbacks = callbacks;
    this.#declaredLab = running.lab;
    this.#containers = running.nodes;
    this.probe = new LiveProbe(this, callbacks);
    this.#monitors = createMonitors(this, { withCounters: true, timeoutMs: TABLE_TIMEOUT_MS });
    // Only its log identifies a unicast master whose peer is down.
    const unicastMembers = this.lab.vrrp.flatMap((v) => (v.unicast ? v.members.map((m) => m.node) : []));
    this.#logs = [...new Set(unicastMembers)].map((node) => createLogCollector(this, node));
    this.#missingSinceMs = new Map(getDirectors(this.lab).map(({ name }) => [name, performance.now()]));
  }

  override get lab(): Lab {
    return this.probe.discoveredLab ?? this.running.lab;
  }

  /** Whether the engine has closed the capture. */
  get isDisconnected(): boolean {
    return this.#capture.ended;
  }

  /** The engine's wall clock, in microseconds. */
  get estimatedNowUs(): number {
    return Date.now() * 1000 + this.#clockOffsetUs;
  }

  /** Whether a change can go unnoticed until the next `requestReadings`. */
  get needsReadings(): boolean {
    return this.#missingSinceMs.size > 0 || this.#unmanagedVips.length > 0;
  }

  get #unmanagedVips(): readonly string[] {
    return listUnmanagedVips(this.probe.discoveredLab ?? this.#declaredLab);
  }

  /** Follows a node into a new container. */
  override getContainerId(node: string): string {
    const container = node === FABRIC ? this.running.fabric : this.#containers.get(node);
    if (!container?.running) throw new ObservationError(`${node} is not running`);
    return container.id;
  }

  override record(entry: RecordingEntry): void {
    // A check must refuse incomplete data, but a picture of it is still useful.
    if (entry.kind === 'gap' || (entry.kind === 'collector' && entry.state === 'overflowed')) return;
    super.record(entry);
    if (entry.kind === 'sample') {
      this.probe.handleSample(entry.sample);
      this.#callbacks.onSample(entry);
    } else if (entry.kind === 'collector' && entry.name === 'table') {
      if (entry.state === 'started') this.#missingSinceMs.delete(entry.node);
      else if (!this.#missingSinceMs.has(entry.node)) this.#missingSinceMs.set(entry.node, performance.now());
    } else if (entry.kind === 'table') this.#callbacks.onChange();
    else if (entry.kind === 'route') this.#callbacks.onActivity();
  }

  /** Adapts to the lab's current containers. The probe runs only if `probe` is set. */
  async update(running: RunningLab, probe: boolean): Promise<void> {
    // The monitor of a director that has just started gets its time again.
    for (const name of this.#missingSinceMs.keys())
      if (!this.#containers.get(name)?.running) this.#missingSinceMs.set(name, performance.now());
    this.#containers = running.nodes;
    await this.probe.update(running, await this.#explainDisabledProbe(running, probe));
    await this.startCollector('journal', FABRIC, FOLLOW_JOURNAL_COMMAND, () => void this.#readJournal());
    await this.#readJournal();
  }

  /** Brings the masters and the timeline up to the present, and forgets what has left the window. */
  async advance(): Promise<void> {
    const nowUs = await this.sync();
    if (this.captureError) return;
    this.#clockOffsetUs = nowUs - Date.now() * 1000;
    // What happened just before the window says who is master at its start.
    this.discardBefore(nowUs - 1000 * WINDOW_MS - packetHistoryUs(this.lab));
    this.#masters = this.lab.vrrp.map((vrrp) => ({ instance: vrrp.name, nodes: findMasters(this.recording, vrrp) }));
  }

  /** Starts the collectors that are not running, and asks for current counters and addresses. Does not wait for them. */
  requestReadings(): void {
    for (const log of this.#logs) this.#read(log, () => log.start());
    for (const monitor of this.#monitors)
      this.#read(monitor, async () => {
        await monitor.start();
        monitor.setMinInterval(MONITOR_INTERVAL_MS);
        await monitor.refresh(true);
      });
    const vips = this.#unmanagedVips;
    for (const director of vips[0] ? getDirectors(this.running.lab) : [])
      this.#read(director, async () => {
        const admin = this.getAdmin(director.name);
        const addresses = await admin.listAddresses();
        const absentVips = vips.filter((vip) => !includesAddress(addresses, vip));
        this.#absentVips.set(director.name, absentVips);
        this.#callbacks.onChange();
      });
  }

  async #explainDisabledProbe({ fabric }: RunningLab, probe: boolean): Promise<string | undefined> {
    if (!probe) return 'probing is disabled (--no-probe)';
    // A test would count the packets of the probe.
    const isTested = (await this.engine.listCommands(fabric.id)).some(isFullCaptureCommand);
    return isTested ? 'probing is paused while a test captures all traffic' : undefined;
  }

  /** Returns the lab's current state. `exited` has the IDs of containers that have exited since the last `update`. */
  getMoment(exited: readonly string[]): LabMoment {
    const nodes = this.lab.nodes.map((node) => this.#getNodeStatus(node, exited));
    const isAlive = (name: string) => nodes.some((n) => n.name === name && !['exited', 'gone'].includes(n.state));
    const tables = getDirectors(this.lab).flatMap(({ name }) => {
      const latest = this.recording.entries('table').findLast(({ node }) => node === name);
      if (!latest?.table.services[0] || this.#missingSinceMs.has(name)) return [];
      return { node: name, services: toServiceViews(this.lab, latest.table) };
    });
    const masters = this.#masters.map(({ instance, nodes }) => ({ instance, nodes: nodes.filter(isAlive) }));
    return { nodes, masters, tables, activeChanges: this.#activeChanges };
  }

  /** Returns the window up to the last `advance`, with times relative to its end. */
  buildTimeline(faults: readonly RecordingEntry<'fault'>[]): Timeline {
    const { lab, recording } = this;
    const { nowUs } = recording;
    const startUs = nowUs - 1000 * WINDOW_MS;
    const tables = recording.entries('table');
    const entries = [
      ...tables,
      ...recording.entries('route'),
      ...recording.entries('log'),
      ...recording.samples(startUs),
      ...faults.filter(({ timeUs }) => timeUs >= startUs - packetHistoryUs(lab)),
    ];
    const tableViews = tables.map(({ node, table, timeUs }) => ({
      node,
      services: toServiceViews(lab, table),
      timeMs: (timeUs - nowUs) / 1000,
    }));
    const range = { startUs, endUs: nowUs, originUs: nowUs };
    return buildTimeline({ lab, entries, packets: recording.packets() }, tableViews, range, MAX_SAMPLES);
  }

  /** Stops the collectors and the capture. Does not wait for them to exit, because the lab may be gone. */
  override async release(): Promise<void> {
    this.#abortController.abort();
    await Promise.all([super.release(), this.#capture.close(this.signal)]);
  }

  #getNodeStatus({ name, kind }: LabNode, exited: readonly string[]): NodeStatus {
    const container = this.#containers.get(name);
    if (!container) return { name, kind, state: 'gone' };
    if (exited.includes(container.id)) return { name, kind, state: 'exited' };
    const isSilent = performance.now() - (this.#missingSinceMs.get(name) ?? Infinity) > MISSING_TABLE_MS;
    const state = container.running && isSilent ? 'not responding' : container.state;
    const absentVips = this.#absentVips.get(name);
    return { name, kind, state, ...(absentVips?.[0] && { absentVips }) };
  }

  /** Runs `work` in the background, unless the previous one for that source is still running. */
  #read(source: object, work: () => Promise<void>): void {
    if (this.#busySources.has(source)) return;
    this.#busySources.add(source);
    void work()
      .catch(() => undefined) // the node is down, which its status shows
      .then(() => this.#busySources.delete(source));
  }

  /** Readings take turns, so that an older one never replaces a newer one. */
  #readJournal(): Promise<void> {
    this.#journalReading = this.#journalReading.then(async () => {
      const journal = await readJournal(this).catch(() => undefined); // the next poll notices that the fabric is gone
      if (journal) this.#activeChanges = journal.map(describeJournalEntry);
      this.#callbacks.onChange();
    });
    return this.#journalReading;
  }

  #detectElection(): void {
    const packets = this.#capture.packetsSince(this.recording.nowUs, Infinity, 'control');
    const hasNewSender = (vrrp: VrrpInstance, i: number) =>
      findAdvertSenders(this.lab, vrrp, packets).some(({ node }) => !this.#masters[i]?.nodes.includes(node.name));
    if (this.lab.vrrp.some(hasNewSender)) this.#callbacks.onElection();
  }
}

/** Returns the current masters by name, except one that has been silent since another took over. */
function findMasters(recording: Recording, vrrp: VrrpInstance): readonly string[] {
  const masters = getCurrentMasters(recording, vrrp);
  if (masters.length < 2) return masters;
  const intervals = findMasterIntervals(recording.lab, vrrp, recording.packets({}, 'control'));
  const isReplaced = (name: string) => {
    const lastAdvertUs = intervals.findLast(({ node }) => node === name)?.endUs ?? Infinity;
    return intervals.some(({ node, startUs }) => masters.includes(node) && startUs > lastAdvertUs);
  };
  return masters.filter((name) => !isReplaced(name)).sort();
}

/** Returns the VIPs of black-box services whose holder no VRRP advert reveals. */
export function listUnmanagedVips(lab: Lab): readonly string[] {
  const vips = new Set([...(lab.blackBoxServices ?? []).map((s) => s.vip), ...listUndeclaredVips(lab)]);
  return [...vips].filter((vip) => !findVrrpInstanceByAddress(lab, vip));
}
