import * as z from 'zod';
import { fail, ok, type Result } from '../../core/errors/result.ts';
import { MAX_WEIGHT } from '../../core/model/service.ts';
import { attempt } from '../../core/util/safe-read.ts';
import type { Diagram, LabMoment, Timeline } from '../../report/page/data.ts';

/** An entry in the list of deployed labs. */
export interface LabRow {
  readonly name: string;
  /** `running`, `broken`, or the number of running nodes. */
  readonly state: string;
}

/** A lab that the page may start. */
export interface AvailableLab {
  readonly name: string;
  /** The title of the README.md next to its file. Empty if there is none. */
  readonly description: string;
  /** Whether it comes with lvslab. */
  readonly isBundled: boolean;
  /** For a bundled lab: its section in the manual's list, such as `DPVS tutorial`. */
  readonly group?: string;
}

/** Information that does not change while a lab is running. */
export interface StaticLabInfo {
  readonly name: string;
  readonly source: string;
  readonly picture: Diagram;
  /** All faults that can be injected, such as `kill:lb1`. */
  readonly faults: readonly string[];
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

type LabMessage<T extends string, Content = unknown> = Readonly<{ type: T; lab: string } & Content>;

/** A message from the server to the page. */
export type PageMessage =
  | Readonly<{ type: 'labs'; labs: readonly LabRow[]; available: readonly AvailableLab[]; problem?: string }>
  | LabMessage<'lab-info', { info: StaticLabInfo }>
  | LabMessage<'state', { state: LiveState }>
  | LabMessage<'timeline', { timeline: Timeline }>
  | LabMessage<'log', { entries: readonly LogEntry[] }>
  | LabMessage<'output', { node: string; text: string }>
  /** Navigate to another lab, because the started lab's file gives it a different name. */
  | LabMessage<'navigate'>
  | { readonly type: 'done'; readonly id: number; readonly ok: boolean; readonly text: string };

const NAME = z.string().min(1).max(80);

function labRequest<T extends string, F extends z.ZodRawShape>(type: T, fields: F) {
  return z.strictObject({ type: z.literal(type), id: z.int().nonnegative(), lab: NAME, ...fields });
}

/** Everything that the token allows. A new request must keep the promises of SECURITY.md. */
export const UI_REQUEST = z.discriminatedUnion('type', [
  labRequest('watch', {}),
  labRequest('fault', { fault: z.string().min(1).max(200) }),
  labRequest('heal', { fault: z.string().max(200).optional() }),
  labRequest('weight', { service: NAME, real: NAME, weight: z.int().nonnegative().max(MAX_WEIGHT) }),
  labRequest('up', {}),
  labRequest('down', {}),
  labRequest('logs', { node: NAME }),
]);

/** A request from the page. The response carries the same `id`. */
export type UiRequest = z.infer<typeof UI_REQUEST>;

/** Parses and validates a WebSocket message. */
export function parseUiRequest(text: string): Result<UiRequest, string> {
  const value: unknown = attempt(() => JSON.parse(text));
  if (value === undefined) return fail('invalid JSON');
  const parsed = UI_REQUEST.safeParse(value);
  return parsed.success ? ok(parsed.data) : fail(z.prettifyError(parsed.error));
}
