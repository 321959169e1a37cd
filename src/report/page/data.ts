import type { Counts, Diagnosis, Verdict, VirtualTime } from '../../core/events.ts';
import type { CaveatList } from '../../core/model/caveats.ts';
import type { LoadSecond } from '../../core/model/load.ts';
import type { RunVerdict } from '../../verify/results/report-types.ts';
import type { Trial } from '../../verify/results/trial.ts';

/** The data of an HTML report, built by `buildPageData` from a report folder and rendered by web/report. */
export interface PageData {
  /** ISO 8601 timestamp. */
  readonly generatedAt: string;
  readonly labs: readonly LabPage[];
  /** Set if `lab explore` ran the labs. */
  readonly trials?: readonly Trial[];
  /** Explains what was omitted to keep the page small, if anything. */
  readonly truncationNotice?: string;
}

/** One tested lab. */
export interface LabPage {
  readonly name: string;
  /** The lab's folder relative to the page. Empty if the page is in that folder. */
  readonly folder: string;
  readonly source: string;
  readonly started: string;
  readonly durationMs: number;
  /** Why the run ended early or verified nothing, if it did. */
  readonly abortReason?: string;
  readonly verdict: RunVerdict;
  readonly diagnoses: readonly Diagnosis[];
  /** What the verdict depends on, and what it does not cover. */
  readonly caveats?: readonly CaveatList[];
  readonly counts: Counts;
  /** Number of runs of this lab on the page, if more than one. Each run has a distinct name. */
  readonly runs?: number;
  /** Describes the lab's result history. Only set if the result changed between runs. */
  readonly flaky?: string;
  readonly engine: { readonly version: string; readonly kernel: string };
  readonly virtualTime?: VirtualTime;
  readonly nodes: readonly NodeEnvironment[];
  readonly software: readonly string[];
  readonly earlierAttempts: readonly string[];
  readonly unrevertedChanges: readonly string[];
  readonly steps: readonly StepViewModel[];
  readonly diagram?: Diagram;
  readonly tables: readonly TableViewModel[];
  readonly files: readonly FileViewModel[];
}

/** The kernel and driver that a node used. */
interface NodeEnvironment {
  readonly name: string;
  readonly kind: string;
  readonly kernel: string;
  readonly kernelVersion: string;
  readonly driver?: string;
  readonly software?: readonly string[];
}

/** A scenario step and its checks, in result order. */
export interface StepViewModel {
  readonly title: string;
  readonly checks: readonly CheckViewModel[];
  /** One timeline per fault injection. */
  readonly timelines: readonly Timeline[];
}

export interface CheckViewModel {
  /** Identifies the check in deep links. Unique within the step. */
  readonly key: string;
  readonly id: string;
  readonly subject: string;
  readonly verdict: Verdict;
  readonly expected: string;
  readonly actual: string;
  readonly evidence: readonly EvidenceViewModel[];
  readonly value: string | undefined;
  readonly reproduce: string | undefined;
  readonly metrics: Readonly<Record<string, number>>;
  readonly series?: readonly LoadSecond[];
  readonly frames: readonly FrameViewModel[];
}

/** An evidence file of a check. `href` is relative to the page, and absent if the file is missing. */
export interface EvidenceViewModel {
  readonly name: string;
  readonly detail: string;
  readonly href?: string;
}

/** A decoded frame that a verdict is based on. */
export interface FrameViewModel {
  /** Milliseconds after the first frame of the check. */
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

/** The faults of a step and the recovery from them. Times are relative to the first injection. */
export interface Timeline {
  readonly title: string;
  readonly startMs: number;
  readonly endMs: number;
  readonly probes: readonly ProbeLine[];
  /** The number of further pairs of a client and a service that the timeline has no room for. */
  readonly omittedRows?: number;
  /** When checks sent their own requests instead of the probes. */
  readonly pauses?: readonly { readonly startMs: number; readonly endMs: number }[];
  readonly markers: readonly TimelineMarker[];
  readonly lanes: readonly LaneData[];
  readonly outages: readonly OutageViewModel[];
}

/** The probe samples of one client and service. */
export interface ProbeLine {
  readonly client: string;
  /** Absent if the timeline has only one. */
  readonly service?: string;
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

export interface TimelineMarker {
  readonly timeMs: number;
  readonly kind: 'fault' | 'heal' | 'wait';
  readonly text: string;
}

/** A timeline row: a director's activity in a VRRP instance, or a real server's presence in a service table. */
export interface LaneData {
  readonly node: string;
  /** The instance, or the service and its director. */
  readonly instance: string;
  readonly isRealServer?: true;
  readonly advertTimesMs: readonly number[];
  /** Adverts with priority 0, which a master sends when it resigns. */
  readonly resignTimesMs: readonly number[];
  readonly announcements: readonly { readonly timeMs: number; readonly address: string }[];
  readonly activeIntervals: readonly { readonly startMs: number; readonly endMs: number }[];
}

/** An outage and its budget. */
export interface OutageViewModel {
  /** Key of the check that evaluated the outage. */
  readonly check: string;
  /** The injection or heal that caused it, if the step has several faults. */
  readonly change?: string;
  readonly subject: string;
  readonly verdict: Verdict;
  readonly outageMs: number;
  /** Absent if the outage was only measured. */
  readonly budgetMs?: number;
  readonly toleranceMs: number;
  /** The expectation of the check, which explains the budget. */
  readonly expected: string;
  /** Start of the outage on the timeline. Absent if no request was lost. */
  readonly startMs?: number;
}

/** The latest snapshot of a director's service table. */
export interface TableViewModel {
  readonly node: string;
  readonly file: string;
  readonly services: readonly {
    readonly name: string;
    readonly scheduler: string;
    readonly servers: readonly (readonly [server: string, forward: string, weight: string])[];
  }[];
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
  readonly paths: readonly DiagramPath[];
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
}

/** A short label for a node's current state. */
export interface NodeBadge {
  readonly tone: 'master' | 'good' | 'idle' | 'bad';
  readonly text: string;
  /** Metrics to show instead of the node kind. */
  readonly detail?: string;
}

/** The packet path of a service. */
export interface DiagramPath {
  readonly service: string;
  readonly title: string;
  readonly request: string;
  readonly reply: string;
  /** One polyline per hop, in the direction of travel. */
  readonly requests: readonly (readonly (readonly [number, number])[])[];
  readonly replies: readonly (readonly (readonly [number, number])[])[];
}
