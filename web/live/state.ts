import type {
  EditorDiagnostic,
  FileView,
  LiveState,
  LogEntry,
  PageMessage,
  StaticLabInfo,
  TestView,
} from '../../src/app/live/messages.ts';
import type { FrameViewModel, Timeline } from '../../src/report/page/data.ts';

/** Client-side state of the selected lab. */
export interface LabViewState {
  readonly name: string;
  readonly info?: StaticLabInfo;
  readonly state?: LiveState;
  readonly timeline?: Timeline;
  readonly log: readonly LogEntry[];
  readonly test?: TestView;
  readonly packets?: { readonly frames: readonly FrameViewModel[]; readonly isRunning: boolean; readonly file: string };
  readonly output?: { readonly node: string; readonly text: string };
  readonly file?: FileView;
  /** The latest validation result and the ID of the request that produced it. */
  readonly validation?: { readonly requestId: number; readonly diagnostics: readonly EditorDiagnostic[] };
}

export interface LivePageState {
  readonly labs?: Extract<PageMessage, { type: 'labs' }>;
  readonly lab?: LabViewState;
  /** The result of the most recent request. */
  readonly lastResult?: { readonly ok: boolean; readonly text: string };
}

const MAX_LOG_ENTRIES = 300;
const MAX_PACKETS = 100;

/** Server messages and user actions that change the page state. */
export type LivePageAction =
  | Exclude<PageMessage, { type: 'shell' | 'shell-exited' | 'navigate' }>
  | { readonly type: 'select'; readonly lab: string }
  | { readonly type: 'close-file'; readonly lab: string };

export function reducePageState(state: LivePageState, message: LivePageAction): LivePageState {
  switch (message.type) {
    case 'select':
      return { ...state, lab: { name: message.lab, log: [] } };
    case 'labs':
      return { ...state, labs: message };
    case 'done':
      return message.text === '' ? state : { ...state, lastResult: { ok: message.ok, text: message.text } };
    default:
      return state.lab?.name === message.lab ? { ...state, lab: reduceLabState(state.lab, message) } : state;
  }
}

function reduceLabState(
  lab: LabViewState,
  message: Exclude<LivePageAction, { type: 'labs' | 'done' | 'select' }>,
): LabViewState {
  switch (message.type) {
    case 'lab-info':
      return { ...lab, info: message.info };
    case 'state':
      return { ...lab, state: message.state };
    case 'timeline':
      return { ...lab, timeline: message.timeline };
    case 'log':
      return { ...lab, log: sortByTime([...lab.log, ...message.entries]).slice(-MAX_LOG_ENTRIES) };
    case 'test':
      return { ...lab, test: message.test };
    case 'packets': {
      const previousFrames = lab.packets?.isRunning || !message.isRunning ? (lab.packets?.frames ?? []) : []; // a new capture starts empty
      const frames = [...previousFrames, ...message.frames].slice(-MAX_PACKETS);
      return { ...lab, packets: { frames, isRunning: message.isRunning, file: message.file } };
    }
    case 'output':
      return { ...lab, output: message };
    case 'file':
      return { ...lab, file: message.file };
    case 'diagnostics':
      return { ...lab, validation: message };
    case 'close-file': {
      const { file: _, validation: __, ...rest } = lab;
      return rest;
    }
  }
}

/** A lost request is only known after its timeout, so entries do not arrive in order. */
function sortByTime(log: readonly LogEntry[]): readonly LogEntry[] {
  return log.toSorted((a, b) => a.timeMs - b.timeMs);
}
