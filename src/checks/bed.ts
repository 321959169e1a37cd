import type { Control } from '../drivers/driver.ts';
import { driverOf } from '../drivers/index.ts';
import type { ServiceTable } from '../drivers/service-table.ts';
import type { Engine } from '../engine/engine.ts';
import { logText } from '../engine/streams.ts';
import type { Wire } from '../fabric/capture.ts';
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
import { CannotObserve, Hand, type HandOptions } from '../plan/hand.ts';
import type { RunningLab } from '../plan/lab-state.ts';
import type { Evidence } from '../report/evidence.ts';
import { visibleJson } from '../visible.ts';
import type { Observation } from './observation.ts';
import { senders } from './sender.ts';
import { Stalls } from './stalls.ts';

/** For how many milliseconds a table is reused after it was read. */
const TABLE_FRESH_MS = 250;

/** How many times as long as it took to find something right, that holds for the contracts which follow. */
const HOLDS = 10;

/** A table that is being read, or was. */
interface ReadTable {
  readonly at: number;
  readonly table: Promise<ServiceTable>;
  /** How many milliseconds it took; undefined while it is being read. */
  took?: number;
}

/** A running lab under observation: its wires, its nodes, and the folder for evidence. */
export class Bed extends Hand {
  readonly wire: Wire;
  readonly evidence: Evidence;
  readonly stalls: Stalls;
  readonly #tables = new Map<string, ReadTable>();
  readonly #right = new Map<string, { readonly until: number; readonly seen: Observation }>();
  /** Since when there were only contracts, which leave everything as it is (by performance.now); Infinity during other steps. */
  #calm = Number.POSITIVE_INFINITY;

  constructor(
    engine: Engine,
    running: RunningLab,
    { wire, evidence }: { readonly wire: Wire; readonly evidence: Evidence },
    signal: AbortSignal,
    options?: HandOptions,
  ) {
    super(engine, running, signal, options);
    this.wire = wire;
    this.evidence = evidence;
    this.stalls = new Stalls(this, evidence);
  }

  /**
   * Returns the packets on the wires since a time, after the captures have delivered all of them. Throws CannotObserve
   * if the captures do not keep up.
   */
  async packetsSince(at: number): Promise<readonly Packet[]> {
    await this.newestPacket();
    return this.wire.since(at);
  }

  /**
   * Returns the time of the newest packet (microseconds), after the captures have delivered all of them: packets of
   * anything earlier cannot be taken for later ones. Throws CannotObserve if the captures do not keep up.
   */
  async newestPacket(): Promise<number> {
    const trouble = await this.wire.catchUp(this.engine, this.running.fabric.id, this.signal);
    if (trouble !== undefined) throw new CannotObserve(trouble);
    return this.wire.newest;
  }

  /** Returns the control of a director's load balancer. */
  control(director: string): Control {
    const node = nodeOf(this.lab, director);
    return driverOf(node).control((command) => this.run(director, command), node);
  }

  /** Tells that a step begins: a contract, or one that may change the lab. */
  begins(isContract: boolean): void {
    if (!isContract) this.#right.clear();
    this.#calm = isContract ? Math.min(this.#calm, performance.now()) : Number.POSITIVE_INFINITY;
  }

  /**
   * Looks at what is the same for each service. Contracts in a row share what was right, for a while: in a lab of hundreds of
   * services each would spend its time on it.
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
   * Reads the service table of a director; `shared`: one that an earlier contract has read will do. Writes it to the evidence.
   * Throws CannotObserve if it cannot be read.
   */
  async table(director: string, { shared = false }: { readonly shared?: boolean } = {}): Promise<ServiceTable> {
    const known = this.#tables.get(director);
    const now = performance.now();
    const holds = shared && known && known.at >= this.#calm ? HOLDS * (known.took ?? 0) : 0;
    if (known && now - known.at < Math.max(TABLE_FRESH_MS, holds)) return known.table;
    const read: ReadTable = { at: now, table: this.control(director).table() };
    this.#tables.set(director, read);
    const written = read.table.then((table) => {
      read.took = performance.now() - now;
      this.evidence.write(`table-${director}.json`, visibleJson(table, 2));
    });
    written.catch(() => undefined); // reported to the code that awaits the table
    return read.table;
  }

  /** Returns what a node has written so far, each line with the engine's time before it if `timestamps` is true. */
  async logOf(node: string, { timestamps }: { readonly timestamps: boolean }): Promise<string> {
    return logText(this.engine, this.containerOf(node), { timestamps });
  }

  /** Returns the lines that a node has written since a time (microseconds). */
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

  /** Returns the sender of an instance's adverts; the member that should send while none does. */
  masterOf(vrrp: VrrpInstance): LabNode {
    // Before that time is over, nobody else takes over from one that is silent.
    const silence = Math.min(...vrrp.members.map((m) => masterDownInterval(vrrp, m.priority)));
    const [newest] = senders(this.lab, vrrp, this.wire.since(this.wire.newest - silence * 1000));
    return newest ? newest.node : nodeOf(this.lab, found(vrrp.members[0], 'member').node);
  }

  /**
   * Returns the directors that carry a service now: the active director, or all directors that announce its VIP by
   * OSPF.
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
