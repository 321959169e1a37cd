import type { CheckResult, Verdict } from '../../core/events.ts';
import type { ResultRow, ResultTable } from '../../core/model/result-table.ts';
import type { SourceMap } from '../../core/model/source-map.ts';
import type { LoadSecond } from '../../core/model/step.ts';
import type { CaveatList } from '../../core/model/user-files.ts';
import type { Report, RunVerdict } from '../../verify/results/history.ts';
import type { ChangeReport, ChangeSection } from '../change/entries.ts';
import type { GraphPath } from '../graph/graph.ts';

/** The data of an HTML report, built by `buildPageData` from a report folder and rendered by web/report. */
export interface PageData {
  /** ISO 8601 timestamp. */
  readonly generatedAt: string;
  readonly labs: readonly LabPage[];
  /** Set if `lab test --since` ran the labs. */
  readonly change?: ChangePage;
  /** Explains what was omitted to keep the page small, if anything. */
  readonly truncationNotice?: string;
}

export interface ChangePage extends Omit<ChangeReport, 'entries'> {
  readonly sections: readonly ChangeSection[];
  readonly timeline?: Timeline;
}

/** One tested lab. The `driver` of a director is the proxy that it runs, if that is its load balancer. */
export interface LabPage
  extends Pick<Report, 'source' | 'started' | 'virtualTime' | 'counts' | 'diagnoses' | 'nodes' | 'software'> {
  readonly name: string;
  /** The lab's folder relative to the page. Empty if the page is in that folder. */
  readonly folder: string;
  /** The load balancer and the programs of the directors, as a sentence. */
  readonly balancer?: string;
  readonly durationMs: number;
  /** Why the run ended early or verified nothing, if it did. */
  readonly abortReason?: string;
  readonly verdict: RunVerdict;
  /** What the verdict depends on, and what it does not cover. */
  readonly caveats?: readonly CaveatList[];
  readonly sources?: Pick<SourceMap, 'files' | 'differences'>;
  /** Number of runs of this lab on the page, if more than one. Each run has a distinct name. */
  readonly runs?: number;
  /** Describes the lab's result history. Only set if the result changed between runs. */
  readonly flaky?: string;
  readonly engine: { readonly version: string; readonly kernel: string };
  readonly earlierAttempts: readonly string[];
  readonly unrevertedChanges: readonly string[];
  readonly table: TableViewModel;
  readonly steps: readonly StepViewModel[];
  readonly diagram?: Diagram;
  /** Absent if the run has no recording. */
  readonly trace?: Trace;
  readonly files: readonly FileViewModel[];
}

/** The result as the terminal prints it. */
interface TableViewModel extends Pick<ResultTable, 'notes' | 'messages'> {
  readonly rows: readonly RowViewModel[];
}

export interface RowViewModel extends Omit<ResultRow, 'steps'> {
  /** Indexes into the steps of the lab. The first is the one that shows the row's result best. */
  readonly stepIndexes: readonly number[];
}

/** A scenario step and its checks, in result order. */
export interface StepViewModel {
  readonly title: string;
  readonly checks: readonly CheckViewModel[];
  readonly outages: readonly OutageViewModel[];
  /** When it ran, on the timeline. Absent if the run ended before it. */
  readonly period?: Period;
  /** The lines of the user's files that it concerns, as `FILE:LINE`. */
  readonly sourceLines: readonly string[];
}

export interface CheckViewModel extends Pick<CheckResult, 'id' | 'subject' | 'verdict' | 'expected' | 'actual'> {
  /** Identifies the check in deep links. Unique within the step. */
  readonly key: string;
  /** What a pass means. */
  readonly summary: string;
  readonly service?: string | undefined;
  readonly evidence: readonly EvidenceViewModel[];
  readonly value: string | undefined;
  readonly reproduce: string | undefined;
  readonly metrics: Readonly<Record<string, number>>;
  readonly frames: readonly FrameViewModel[];
  /** The first lost request that it counted, or else when it was decided. Absent if it is not in the recording. */
  readonly timeMs?: number | undefined;
}

/** An evidence file of a check. `href` is relative to the page, and absent if the file is missing. */
export interface EvidenceViewModel {
  readonly name: string;
  readonly detail: string;
  readonly href?: string;
}

/** A decoded frame. */
export interface FrameViewModel {
  /** Milliseconds after the first frame of a check or capture, or the time on the timeline. */
  readonly offsetMs: number;
  readonly segment: string;
  /** Source and destination node names, followed by their MAC addresses. */
  readonly from: string;
  readonly to: string;
  readonly fromMac: string;
  readonly toMac: string;
  readonly protocol: string;
  /** Source and destination, with ports. */
  readonly src: string;
  readonly dst: string;
  /** Protocol details, such as flags and lengths. */
  readonly info: string;
  /** The tunnel header, such as `IPIP 10.0.0.1 → 10.0.0.2`. */
  readonly outer?: string;
  /** The client address carried in TOA or UOA. */
  readonly client?: string;
  readonly isUnexpected: boolean;
}

export interface Period {
  readonly startMs: number;
  readonly endMs: number;
}

/** A whole run, in enough detail to show any moment of it. Times are relative to the start of its first step. */
export interface Trace {
  readonly timeline: Timeline;
  /** The VRRP instance that moves each address. */
  readonly instancesByVip: Readonly<Record<string, string>>;
  /** Every state that a service had in one of the tables. */
  readonly serviceViews: readonly ServiceView[];
  /** This and the following lists are in time order. */
  readonly tables: readonly PackedTable[];
  readonly logs: Excerpt<LogLine>;
  /** Handshakes, resets, datagrams and control traffic. Other TCP segments are only in the pcap files. */
  readonly frames: Excerpt<FrameViewModel>;
  readonly lostRequests: Excerpt<LostRequest>;
}

/** As many of `total` items as the page has room for. */
export interface Excerpt<T> {
  readonly items: readonly T[];
  readonly total: number;
}

interface LogLine {
  readonly timeMs: number;
  readonly node: string;
  readonly text: string;
}

/** A request of a probe that got no response, or a wrong one. */
export interface LostRequest {
  readonly timeMs: number;
  readonly client: string;
  readonly service: string;
  /** What the client saw, such as `timeout`. */
  readonly reason: string;
  /** A sentence that says where it ended. */
  readonly outcome: string;
  readonly hops: readonly FrameViewModel[];
  /** The hops on the diagram. */
  readonly path: PathLines;
}

/** What happened in a lab, on one time axis. The report shows a whole run, and the live page the last seconds. */
export interface Timeline extends Period {
  readonly probes: readonly ProbeLine[];
  readonly lanes: readonly LaneData[];
  /** The number of further probes and lanes that the timeline has no room for. */
  readonly omittedRows: number;
  /** When checks sent their own requests instead of the probes. */
  readonly pauses: readonly Period[];
  readonly markers: readonly TimelineMarker[];
  /** Each load that a step generated, second by second. */
  readonly loads: readonly { readonly startMs: number; readonly seconds: readonly LoadSecond[] }[];
}

/** The probe samples of one client and service. */
export interface ProbeLine {
  readonly client: string;
  readonly service: string;
  /** One sample per new connection. */
  readonly newConnections: PackedSamples;
  /** Each request on a held connection, active or idle, or datagram of a stream. */
  readonly heldConnections: PackedSamples;
}

/** Samples as parallel arrays, in tenths of a millisecond. Each start time is relative to the previous sample. */
export interface PackedSamples {
  readonly startDeltasTenthMs: readonly number[];
  readonly durationsTenthMs: readonly number[];
  /** Indexes of the samples that got no response. */
  readonly lostIndexes: readonly number[];
}

interface TimelineMarker {
  readonly timeMs: number;
  readonly kind: 'fault' | 'heal';
  /** The fault as `lab fault` names it, such as `kill:lb1`. */
  readonly spec: string;
  readonly text: string;
}

/** A timeline row: when a director was master or a next hop, or which weight a real server had. */
export interface LaneData {
  readonly kind: 'master' | 'weight' | 'nexthop';
  readonly node: string;
  /** The VRRP instance, the service and its director, or the route and its router. */
  readonly subject: string;
  /** A real server has no interval while it is not in the table. */
  readonly intervals: readonly (Period & { readonly weight?: number })[];
  /** When its run ended, on a timeline of several runs. */
  readonly endMs?: number;
  readonly advertTimesMs?: readonly number[];
  /** Adverts with priority 0, which a master sends when it resigns. */
  readonly resignTimesMs?: readonly number[];
  /** Gratuitous ARPs and unsolicited neighbour advertisements. */
  readonly announcementTimesMs?: readonly number[];
}

/** An outage and its budget. */
export interface OutageViewModel {
  /** Key of the check that evaluated the outage. */
  readonly check: string;
  /** The injection or heal that caused it. */
  readonly change: string;
  readonly subject: string;
  readonly service: string;
  /** Absent if the service has only one. */
  readonly client?: string;
  readonly verdict: Verdict;
  readonly outageMs: number;
  /** Absent if the outage was only measured. */
  readonly budgetMs?: number;
  readonly toleranceMs: number;
  /** Start of the outage on the timeline. Absent if no request was lost. */
  readonly startMs?: number;
}

/** The state of a node. */
export interface NodeStatus {
  readonly name: string;
  readonly kind: string;
  /** `running`, `exited`, `killed`, `gone` or `not responding`. */
  readonly state: string;
  /** The VIPs of black-box services without VRRP that this director does not have. */
  readonly absentVips?: readonly string[];
}

/** A real server in the table of a director. */
export interface RealServerView {
  /** The node name, or the address if it belongs to no node. */
  readonly node: string;
  /** Is shown in place of `node`. */
  readonly label?: string;
  readonly address: string;
  readonly forward: string;
  readonly weight: number;
  readonly active: number;
  readonly inactive: number;
  /** New connections per second, if the driver reports it. */
  readonly rate?: number;
}

export interface ServiceView {
  /** The service name, or a description of the table entry if the lab does not define it. */
  readonly name: string;
  readonly entry: string;
  readonly scheduler: string;
  readonly realServers: readonly RealServerView[];
}

export interface TableView {
  readonly node: string;
  readonly services: readonly ServiceView[];
}

/** The directors that send adverts for a VRRP instance. */
export interface InstanceMasters {
  readonly instance: string;
  readonly nodes: readonly string[];
}

/** A director's table from `timeMs` on. */
export interface TableSnapshot extends TableView {
  readonly timeMs: number;
}

/** A snapshot whose services are indexes into `Trace.serviceViews`. */
interface PackedTable extends Omit<TableSnapshot, 'services'> {
  readonly serviceIndexes: readonly number[];
}

/** A lab at one moment. */
export interface LabMoment {
  readonly nodes: readonly NodeStatus[];
  readonly masters: readonly InstanceMasters[];
  readonly tables: readonly TableView[];
  /** Active faults and other changes, as `lab heal` names them. */
  readonly activeChanges: readonly string[];
}

export interface FileViewModel {
  readonly name: string;
  readonly href: string;
  readonly bytes: number;
  /** Only set for small text files. */
  readonly text?: string;
}

/** A topology diagram: a grid of nodes, with segments as horizontal lines between the rows. */
export interface Diagram {
  readonly width: number;
  readonly height: number;
  readonly segments: readonly DiagramSegment[];
  readonly boxes: readonly DiagramNode[];
  readonly links: readonly DiagramLink[];
  /** The packet path of each service. */
  readonly paths: readonly (GraphPath & PathLines & { readonly service: string })[];
}

interface DiagramSegment {
  readonly name: string;
  /** The subnets, and the MTU if it is not the default. */
  readonly details: readonly string[];
  readonly y: number;
  readonly from: number;
  readonly to: number;
}

interface DiagramNode {
  readonly name: string;
  /** What the user calls it, if lvslab has invented its name. */
  readonly label?: string;
  readonly kind: string;
  readonly x: number;
  readonly y: number;
  readonly width: number;
  readonly height: number;
  /** Lines below the node name: devices, addresses outside any segment, and the driver. */
  readonly lines: readonly DiagramLabel[];
}

/** The connection of a node to a segment. */
export interface DiagramLink {
  readonly node: string;
  readonly segment: string;
  readonly x: number;
  readonly from: number;
  readonly to: number;
  readonly labels: readonly DiagramLabel[];
  /** Top edge of the labels. */
  readonly y: number;
}

export interface DiagramLabel {
  readonly text: string;
  readonly kind: 'address' | 'vip' | 'lip' | 'device';
  /** Set if it counts VIPs instead of listing them. */
  readonly vips?: readonly string[];
  /** What follows that count, such as ` on lo`. */
  readonly place?: string;
}

export type Polyline = readonly (readonly [x: number, y: number])[];

/** One polyline per hop, in the direction of travel. */
export type PathLines = Readonly<Record<'requests' | 'replies', readonly Polyline[]>>;
