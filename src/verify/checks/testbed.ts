import {
  describeMacOwner,
  findDirectLink,
  findRoutingDomain,
  findVrrpInstanceByAddress,
  getEgressLinkOrFirst,
  getLinkSegment,
  getLinks,
  getNode,
  getVrrpAddressDevice,
  type Link,
  requireDefined,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { Service } from '../../core/model/service.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { masterDownIntervalMs } from '../../core/model/vrrp-timers.ts';
import type { Packet } from '../../core/net/packet.ts';
import { toPrintableJson } from '../../core/text/escape.ts';
import { LabExecutor, type LabExecutorOptions, ObservationError } from '../../deploy/executor.ts';
import type { RunningLab } from '../../deploy/lab-state.ts';
import type { BalancerAdmin } from '../../nodes/drivers/driver.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
import type { ServiceTable } from '../../nodes/drivers/service-table.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { readContainerLog } from '../../runtime/engine/streams.ts';
import type { PacketCapture } from '../../runtime/fabric/capture.ts';
import type { Evidence } from '../results/evidence.ts';
import type { Observation } from './observation.ts';
import { StallMonitor } from './stalls.ts';
import { findAdvertSenders } from './vrrp-sender.ts';

const TABLE_CACHE_TTL_MS = 250;

/** A passing result is cached for this multiple of the time it took to compute. */
const CACHE_TTL_FACTOR = 10;

/** A pending or completed read of a director's table. */
interface CachedTable {
  readonly requestedAtMs: number;
  readonly table: Promise<ServiceTable>;
  /** Undefined while the read is pending. */
  readDurationMs?: number;
}

/** A running lab under test: its nodes, its packet capture and its evidence folder. */
export class Testbed extends LabExecutor {
  readonly capture: PacketCapture;
  readonly evidence: Evidence;
  readonly stalls: StallMonitor;
  readonly #tables = new Map<string, CachedTable>();
  readonly #passedObservations = new Map<string, { readonly expiresAtMs: number; readonly observation: Observation }>();
  /**
   * When the current sequence of `contract` steps began (`performance.now()`). These steps verify forwarding and leave
   * the lab unchanged. Infinity during any other step.
   */
  #unchangedSinceMs = Number.POSITIVE_INFINITY;

  constructor(
    engine: Engine,
    running: RunningLab,
    { capture, evidence }: { readonly capture: PacketCapture; readonly evidence: Evidence },
    signal: AbortSignal,
    options?: LabExecutorOptions,
  ) {
    super(engine, running, signal, options);
    this.capture = capture;
    this.evidence = evidence;
    this.stalls = new StallMonitor(this, evidence);
  }

  /**
   * Flushes the capture and returns the packets since `sinceUs`.
   * @throws ObservationError if the capture cannot keep up.
   */
  async packetsSince(sinceUs: number): Promise<readonly Packet[]> {
    await this.flushCapture();
    return this.capture.packetsSince(sinceUs);
  }

  /**
   * Waits until all captured packets have been delivered, so that earlier traffic cannot be mistaken for later traffic.
   * Returns the timestamp of the latest packet in microseconds.
   * @throws ObservationError if the capture cannot keep up.
   */
  async flushCapture(): Promise<number> {
    const problem = await this.capture.catchUp(this.engine, this.running.fabric.id, this.signal);
    if (problem !== undefined) throw new ObservationError(problem);
    return this.capture.latestTimeUs;
  }

  /** Returns the admin interface of a director's load balancer. */
  getAdmin(director: string): BalancerAdmin {
    const node = getNode(this.lab, director);
    return getDriver(node).createAdmin((command) => this.run(director, command), node);
  }

  /** Marks the start of a step. Any step other than a contract may change the lab and so invalidates cached results. */
  beginStep(isContract: boolean): void {
    if (!isContract) this.#passedObservations.clear();
    this.#unchangedSinceMs = isContract
      ? Math.min(this.#unchangedSinceMs, performance.now())
      : Number.POSITIVE_INFINITY;
  }

  /**
   * Makes an observation that is the same for every service. Consecutive contracts briefly share a passing result,
   * which saves time in labs with hundreds of services.
   */
  async observeCached(cacheKey: string, observe: () => Promise<Observation>): Promise<Observation> {
    const cached = this.#passedObservations.get(cacheKey);
    const startMs = performance.now();
    if (cached && startMs < cached.expiresAtMs) return cached.observation;
    const observation = await observe();
    const nowMs = performance.now();
    if (observation.ok && this.#unchangedSinceMs <= startMs)
      this.#passedObservations.set(cacheKey, {
        expiresAtMs: nowMs + CACHE_TTL_FACTOR * (nowMs - startMs),
        observation,
      });
    return observation;
  }

  /**
   * Reads a director's service table and saves it as evidence. With `shared`, a table read by an earlier contract may
   * be reused.
   * @throws ObservationError if the table cannot be read.
   */
  async readTable(director: string, { shared = false }: { readonly shared?: boolean } = {}): Promise<ServiceTable> {
    const cached = this.#tables.get(director);
    const nowMs = performance.now();
    const ttlMs =
      shared && cached && cached.requestedAtMs >= this.#unchangedSinceMs
        ? CACHE_TTL_FACTOR * (cached.readDurationMs ?? 0)
        : 0;
    if (cached && nowMs - cached.requestedAtMs < Math.max(TABLE_CACHE_TTL_MS, ttlMs)) return cached.table;
    const entry: CachedTable = { requestedAtMs: nowMs, table: this.getAdmin(director).readTable() };
    this.#tables.set(director, entry);
    const written = entry.table.then((table) => {
      entry.readDurationMs = performance.now() - nowMs;
      this.evidence.write(`table-${director}.json`, toPrintableJson(table, 2));
    });
    written.catch(() => undefined); // reported to the code that awaits the table
    return entry.table;
  }

  /** Returns a node's log, optionally with the engine's timestamp on each line. */
  async readLog(node: string, { timestamps }: { readonly timestamps: boolean }): Promise<string> {
    return readContainerLog(this.engine, this.getContainerId(node), { timestamps });
  }

  async readLogLinesSince(node: string, sinceUs: number): Promise<readonly string[]> {
    const lines = (await this.readLog(node, { timestamps: true })).split(/\r?\n/).map((line) => line.split(' '));
    return lines.flatMap(([time = '', ...tokens]) => (1000 * Date.parse(time) >= sinceUs ? [tokens.join(' ')] : []));
  }

  /** Returns the link on which a director holds a service's VIP. */
  getVipLink(director: LabNode, service: Service): Link {
    const member = findVrrpInstanceByAddress(this.lab, service.vip)?.members.find((m) => m.node === director.name);
    const device = member && getVrrpAddressDevice(director, member, service.vip);
    const link = getLinks(director).find((l) => l.name === device) ?? findDirectLink(director, service.vip);
    return link ?? requireDefined(director.interfaces[0], `interface of ${director.name}`);
  }

  /** Returns the segment on which a node reaches an address. */
  segmentTowards(node: LabNode, address: string): string {
    return getLinkSegment(node, getEgressLinkOrFirst(node, address));
  }

  /**
   * Returns the active director of a service: the master of its VRRP instance; the only director if there is no VRRP.
   */
  getActiveDirector(service: Service): LabNode {
    const vrrp = findVrrpInstanceByAddress(this.lab, service.vip);
    if (vrrp) return this.getMaster(vrrp);
    return requireDefined(
      this.lab.nodes.find((n) => n.kind === 'director'),
      'director',
    );
  }

  /** Returns the director that is sending adverts, or the expected master if none is. */
  getMaster(vrrp: VrrpInstance): LabNode {
    // A silent master is not replaced until the master down interval expires.
    const masterDownMs = Math.min(...vrrp.members.map((m) => masterDownIntervalMs(vrrp, m.priority)));
    const [newest] = findAdvertSenders(
      this.lab,
      vrrp,
      this.capture.packetsSince(this.capture.latestTimeUs - masterDownMs * 1000),
    );
    return newest ? newest.node : getNode(this.lab, requireDefined(vrrp.members[0], 'member').node);
  }

  /**
   * Returns the directors that currently serve a service: the active director, or all that announce a route to its VIP.
   */
  getActiveDirectors(service: Service): readonly LabNode[] {
    const domain = findRoutingDomain(this.lab, service.name);
    return domain ? domain.members.map((m) => getNode(this.lab, m)) : [this.getActiveDirector(service)];
  }

  /** Returns a readable name for the owner of a MAC address. */
  describeMac(mac: string): string {
    return describeMacOwner(this.lab, mac);
  }
}
