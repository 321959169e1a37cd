import type { BalancerAdmin } from '../drivers/driver.ts';
import { driverOf } from '../drivers/index.ts';
import type { ServiceTable } from '../drivers/service-table.ts';
import type { Engine } from '../engine/engine.ts';
import { logText } from '../engine/streams.ts';
import type { PacketCapture } from '../fabric/capture.ts';
import {
  domainOf,
  found,
  holdingDevice,
  type Link,
  linkBeside,
  linkOut,
  linksOf,
  moverOf,
  nameOfMac,
  nodeOf,
  segmentOf,
} from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import type { VrrpInstance } from '../model/vrrp.ts';
import { masterDownInterval } from '../model/vrrp-timers.ts';
import type { Packet } from '../net/packet.ts';
import { LabExecutor, type LabExecutorOptions, ObservationError } from '../plan/hand.ts';
import type { RunningLab } from '../plan/lab-state.ts';
import type { Evidence } from '../report/evidence.ts';
import { visibleJson } from '../visible.ts';
import type { Observation } from './observation.ts';
import { senders } from './sender.ts';
import { StallMonitor } from './stalls.ts';

const TABLE_FRESH_MS = 250;

/** A passing result is cached for this multiple of the time it took to compute. */
const HOLDS = 10;

/** A pending or completed read of a director's table. */
interface CachedTable {
  readonly at: number;
  readonly table: Promise<ServiceTable>;
  /** Undefined while the read is pending. */
  took?: number;
}

/** A running lab under test: its nodes, its packet capture and its evidence folder. */
export class Testbed extends LabExecutor {
  readonly wire: PacketCapture;
  readonly evidence: Evidence;
  readonly stalls: StallMonitor;
  readonly #tables = new Map<string, CachedTable>();
  readonly #right = new Map<string, { readonly until: number; readonly seen: Observation }>();
  /**
   * When the current sequence of contract steps began (`performance.now()`). Contracts do not change the lab. Infinity
   * during any other step.
   */
  #calm = Number.POSITIVE_INFINITY;

  constructor(
    engine: Engine,
    running: RunningLab,
    { wire, evidence }: { readonly wire: PacketCapture; readonly evidence: Evidence },
    signal: AbortSignal,
    options?: LabExecutorOptions,
  ) {
    super(engine, running, signal, options);
    this.wire = wire;
    this.evidence = evidence;
    this.stalls = new StallMonitor(this, evidence);
  }

  /**
   * Flushes the capture and returns the packets since `sinceUs`.
   * @throws ObservationError if the capture cannot keep up.
   */
  async packetsSince(at: number): Promise<readonly Packet[]> {
    await this.newestPacket();
    return this.wire.since(at);
  }

  /**
   * Waits until all captured packets have been delivered, so that earlier traffic cannot be mistaken for later traffic.
   * Returns the timestamp of the latest packet in microseconds.
   * @throws ObservationError if the capture cannot keep up.
   */
  async newestPacket(): Promise<number> {
    const trouble = await this.wire.catchUp(this.engine, this.running.fabric.id, this.signal);
    if (trouble !== undefined) throw new ObservationError(trouble);
    return this.wire.newest;
  }

  /** Returns the admin interface of a director's load balancer. */
  control(director: string): BalancerAdmin {
    const node = nodeOf(this.lab, director);
    return driverOf(node).control((command) => this.run(director, command), node);
  }

  /** Marks the start of a step. Any step other than a contract may change the lab and so invalidates cached results. */
  begins(isContract: boolean): void {
    if (!isContract) this.#right.clear();
    this.#calm = isContract ? Math.min(this.#calm, performance.now()) : Number.POSITIVE_INFINITY;
  }

  /**
   * Makes an observation that is the same for every service. Consecutive contracts briefly share a passing result,
   * which saves time in labs with hundreds of services.
   */
  async shared(what: string, look: () => Promise<Observation>): Promise<Observation> {
    const known = this.#right.get(what);
    const began = performance.now();
    if (known && began < known.until) return known.seen;
    const seen = await look();
    const now = performance.now();
    if (seen.ok && this.#calm <= began) this.#right.set(what, { until: now + HOLDS * (now - began), seen });
    return seen;
  }

  /**
   * Reads a director's service table and saves it as evidence. With `shared`, a table read by an earlier contract may
   * be reused.
   * @throws ObservationError if the table cannot be read.
   */
  async table(director: string, { shared = false }: { readonly shared?: boolean } = {}): Promise<ServiceTable> {
    const known = this.#tables.get(director);
    const now = performance.now();
    const holds = shared && known && known.at >= this.#calm ? HOLDS * (known.took ?? 0) : 0;
    if (known && now - known.at < Math.max(TABLE_FRESH_MS, holds)) return known.table;
    const read: CachedTable = { at: now, table: this.control(director).table() };
    this.#tables.set(director, read);
    const written = read.table.then((table) => {
      read.took = performance.now() - now;
      this.evidence.write(`table-${director}.json`, visibleJson(table, 2));
    });
    written.catch(() => undefined); // reported to the code that awaits the table
    return read.table;
  }

  /** Returns a node's log, optionally with the engine's timestamp on each line. */
  async logOf(node: string, { timestamps }: { readonly timestamps: boolean }): Promise<string> {
    return logText(this.engine, this.containerOf(node), { timestamps });
  }

  async linesSince(node: string, at: number): Promise<readonly string[]> {
    const lines = (await this.logOf(node, { timestamps: true })).split(/\r?\n/).map((line) => line.split(' '));
    return lines.flatMap(([time = '', ...words]) => (1000 * Date.parse(time) >= at ? [words.join(' ')] : []));
  }

  /** Returns the link on which a director holds a service's VIP. */
  vipLink(director: LabNode, service: Service): Link {
    const member = moverOf(this.lab, service.vip)?.members.find((m) => m.node === director.name);
    const device = member && holdingDevice(director, member, service.vip);
    const held = linksOf(director).find((l) => l.name === device) ?? linkBeside(director, service.vip);
    return held ?? found(director.interfaces[0], `interface of ${director.name}`);
  }

  /** Returns the segment on which a node reaches an address. */
  segmentTowards(node: LabNode, address: string): string {
    return segmentOf(node, linkOut(node, address));
  }

  /**
   * Returns the active director of a service: the master of its VRRP instance; the only director if there is no VRRP.
   */
  inCharge(service: Service): LabNode {
    const vrrp = moverOf(this.lab, service.vip);
    if (vrrp) return this.masterOf(vrrp);
    return found(
      this.lab.nodes.find((n) => n.kind === 'director'),
      'director',
    );
  }

  /** Returns the director that is sending adverts, or the expected master if none is. */
  masterOf(vrrp: VrrpInstance): LabNode {
    // A silent master is not replaced until the master down interval expires.
    const silence = Math.min(...vrrp.members.map((m) => masterDownInterval(vrrp, m.priority)));
    const [newest] = senders(this.lab, vrrp, this.wire.since(this.wire.newest - silence * 1000));
    return newest ? newest.node : nodeOf(this.lab, found(vrrp.members[0], 'member').node);
  }

  /**
   * Returns the directors that currently serve a service: the active director, or all that announce a route to its VIP.
   */
  carriers(service: Service): readonly LabNode[] {
    const domain = domainOf(this.lab, service.name);
    return domain ? domain.members.map((m) => nodeOf(this.lab, m)) : [this.inCharge(service)];
  }

  /** Returns a readable name for the owner of a MAC address. */
  nameOfMac(mac: string): string {
    return nameOfMac(this.lab, mac);
  }
}
