import * as z from 'zod';
import { fail, ok, type Result } from '../../core/errors/result.ts';
import type { Diagnosis } from '../../core/events.ts';
import { MAX_WEIGHT } from '../../core/model/service.ts';
import { attempt } from '../../core/util/safe-read.ts';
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
  /** Whether it comes with lvslab. */
  readonly isBundled: boolean;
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

type LabMessage<T extends string, Content = unknown> = Readonly<{ type: T; lab: string } & Content>;

/** A message from the server to the page. */
export type PageMessage =
  | Readonly<{ type: 'labs'; labs: readonly LabRow[]; available: readonly AvailableLab[]; problem?: string }>
  | LabMessage<'lab-info', { info: StaticLabInfo }>
  | LabMessage<'state', { state: LiveState }>
  | LabMessage<'timeline', { timeline: Timeline }>
  | LabMessage<'log', { entries: readonly LogEntry[] }>
  | LabMessage<'test', { test: TestView }>
  | LabMessage<'output', { node: string; text: string }>
  /** New packets from the page's capture. `file` is the download path of the full pcap. */
  | LabMessage<'packets', { frames: readonly FrameViewModel[]; isRunning: boolean; file: string }>
  | LabMessage<'file', { file: FileView }>
  /** Diagnostics for the editor text sent in request `requestId`. */
  | LabMessage<'diagnostics', { requestId: number; diagnostics: readonly EditorDiagnostic[] }>
  /** Navigate to another lab, because the started lab's file gives it a different name. */
  | LabMessage<'navigate'>
  /** Shell output, or the reason the shell exited or failed to start. */
  | { readonly type: 'shell' | 'shell-exited'; readonly shell: number; readonly text: string }
  | { readonly type: 'done'; readonly id: number; readonly ok: boolean; readonly text: string };

const NAME = z.string().min(1).max(80);

function labRequest<T extends string, F extends z.ZodRawShape>(type: T, fields: F) {
  return z.strictObject({ type: z.literal(type), id: z.int().nonnegative(), lab: NAME, ...fields });
}

const LAB_REQUEST = z.discriminatedUnion('type', [
  labRequest('watch', {}),
  labRequest('fault', { fault: z.string().min(1).max(200) }),
  labRequest('heal', { fault: z.string().max(200).optional() }),
  labRequest('weight', { service: NAME, real: NAME, weight: z.int().nonnegative().max(MAX_WEIGHT) }),
  labRequest('test', {}),
  labRequest('stop-test', {}),
  labRequest('up', {}),
  labRequest('down', {}),
  labRequest('logs', { node: NAME }),
  labRequest('capture', { segment: NAME, filter: z.string().max(200) }),
  labRequest('stop-capture', {}),
  labRequest('edit', {}),
  labRequest('check', { text: z.string() }),
  labRequest('save', { text: z.string(), version: z.string().max(64), start: z.boolean() }),
]);

const SHELL_FIELDS = { shell: z.int().nonnegative() };
const SIZE_FIELDS = { rows: z.int().min(1).max(1000), columns: z.int().min(1).max(1000) };

const SHELL_REQUEST = z.discriminatedUnion('type', [
  z.strictObject({ type: z.literal('shell'), ...SHELL_FIELDS, lab: NAME, node: NAME, ...SIZE_FIELDS }),
  z.strictObject({ type: z.literal('shell-input'), ...SHELL_FIELDS, text: z.string() }),
  z.strictObject({ type: z.literal('shell-resize'), ...SHELL_FIELDS, ...SIZE_FIELDS }),
  z.strictObject({ type: z.literal('shell-ack'), ...SHELL_FIELDS, length: z.int().nonnegative() }),
  z.strictObject({ type: z.literal('shell-close'), ...SHELL_FIELDS }),
]);

/** A shell operation. The page assigns the shell IDs; the server replies only with shell output. */
export type ShellRequest = z.infer<typeof SHELL_REQUEST>;

/** A request from the page. The response carries the same `id`. */
export type UiRequest = z.infer<typeof LAB_REQUEST>;

const ANY_REQUEST = z.discriminatedUnion('type', [LAB_REQUEST, SHELL_REQUEST]);

/** Parses and validates a WebSocket message. */
export function parseUiRequest(text: string): Result<UiRequest | ShellRequest, string> {
  const value: unknown = attempt(() => JSON.parse(text));
  if (value === undefined) return fail('invalid JSON');
  const parsed = ANY_REQUEST.safeParse(value);
  return parsed.success ? ok(parsed.data) : fail(z.prettifyError(parsed.error));
}
