import type { Diagnosis } from '../../core/events.ts';
import type { CheckViewModel, Diagram, FrameViewModel, LabMoment, Timeline } from '../../report/page/data.ts';

/** An entry in the list of deployed labs. */
export interface LabRow {
  readonly name: string;
  /** `running`, `broken`, or the number of running nodes. */
  readonly state: string;
}

/** A lab that the page may start and edit. */
export interface AvailableLab {
  readonly name: string;
  /** The title of the README.md next to its file. Empty if there is none. */
  readonly description: string;
}

/** Information that does not change while a lab is running. */
export interface StaticLabInfo {
  readonly name: string;
  readonly source: string;
  readonly picture: Diagram;
  /** All faults that can be injected, such as `kill:lb1`. */
  readonly faults: readonly string[];
  readonly segments: readonly string[];
  /** The VRRP instance that moves each address. */
  readonly instancesByVip: Readonly<Record<string, string>>;
}

/** The current state of a lab. */
export interface LiveState extends LabMoment {
  readonly name: string;
  readonly status: 'running' | 'broken' | 'gone' | 'unknown';
  /** What is broken, or why the lab cannot be observed. */
  readonly problem?: string;
  /** Describes the background probe, or why it is not running. */
  readonly probeStatus: string;
}

/** An event log entry. `timeMs` uses the engine's wall clock. */
export interface LogEntry {
  readonly timeMs: number;
  readonly kind: 'fault' | 'heal' | 'master' | 'gap' | 'table' | 'node' | 'lab' | 'info';
  readonly text: string;
}

/** The progress of a test. */
export interface TestView {
  readonly isRunning: boolean;
  /** The current step. */
  readonly step: string;
  readonly checks: readonly CheckViewModel[];
  /** Absent while the test is running. */
  readonly outcome?: string;
  readonly diagnoses?: readonly Diagnosis[];
  /** Whether its report can be downloaded. */
  readonly hasReport?: boolean;
}

/** An error or lint warning in a lab file. Lines and columns are 1-based. */
export interface EditorDiagnostic {
  readonly kind: 'error' | 'warning';
  readonly line: number;
  readonly column: number;
  readonly length: number;
  readonly message: string;
}

/** A lab file as read from disk. `version` detects concurrent changes on save. */
export interface FileView {
  readonly path: string;
  readonly text: string;
  readonly version: string;
  readonly diagnostics: readonly EditorDiagnostic[];
}

/** A message from the server to the page. */
export type PageMessage =
  | {
      readonly type: 'labs';
      readonly labs: readonly LabRow[];
      readonly available: readonly AvailableLab[];
      readonly problem?: string;
    }
  | { readonly type: 'lab-info'; readonly lab: string; readonly info: StaticLabInfo }
  | { readonly type: 'state'; readonly lab: string; readonly state: LiveState }
  | { readonly type: 'timeline'; readonly lab: string; readonly timeline: Timeline }
  | { readonly type: 'log'; readonly lab: string; readonly entries: readonly LogEntry[] }
  | { readonly type: 'test'; readonly lab: string; readonly test: TestView }
  | { readonly type: 'output'; readonly lab: string; readonly node: string; readonly text: string }
  /** New packets from the page's capture. `file` is the download path of the full pcap. */
  | {
      readonly type: 'packets';
      readonly lab: string;
      readonly frames: readonly FrameViewModel[];
      readonly isRunning: boolean;
      readonly file: string;
    }
  | { readonly type: 'file'; readonly lab: string; readonly file: FileView }
  /** Diagnostics for the editor text sent in request `requestId`. */
  | {
      readonly type: 'diagnostics';
      readonly lab: string;
      readonly requestId: number;
      readonly diagnostics: readonly EditorDiagnostic[];
    }
  /** Navigate to another lab, because the started lab's file gives it a different name. */
  | { readonly type: 'navigate'; readonly lab: string }
  /** Shell output, or the reason the shell exited or failed to start. */
  | { readonly type: 'shell' | 'shell-exited'; readonly shell: number; readonly text: string }
  | { readonly type: 'done'; readonly id: number; readonly ok: boolean; readonly text: string };
