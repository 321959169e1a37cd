import type {
  EditorDiagnostic,
  FileView,
  LiveState,
  LogEntry,
  PageMessage,
  StaticLabInfo,
  TestView,
} from '../../src/live/data.ts';
import type { FramePage, Timeline } from '../../src/page/data.ts';

/** Client-side state of the selected lab. */
export interface LabViewState {
  readonly name: string;
  readonly facts?: StaticLabInfo;
  readonly state?: LiveState;
  readonly strip?: Timeline;
  readonly log: readonly LogEntry[];
  readonly test?: TestView;
  readonly packets?: { readonly frames: readonly FramePage[]; readonly runs: boolean; readonly file: string };
  readonly output?: { readonly node: string; readonly text: string };
  readonly file?: FileView;
  /** The latest validation result and the ID of the request that produced it. */
  readonly checked?: { readonly text: number; readonly remarks: readonly EditorDiagnostic[] };
}

export interface LivePageState {
  readonly labs?: Extract<PageMessage, { type: 'labs' }>;
  readonly lab?: LabViewState;
  /** The result of the most recent request. */
  readonly said?: { readonly ok: boolean; readonly text: string };
}

const MAX_LOG_ENTRIES = 300;
const MAX_PACKETS = 100;

/** Server messages and user actions that change the page state. */
export type LivePageAction =
  | Exclude<PageMessage, { type: 'shell' | 'shell-ended' | 'go' }>
  | { readonly type: 'choose'; readonly lab: string }
  | { readonly type: 'close-file'; readonly lab: string };

export function reducePageState(state: LivePageState, message: LivePageAction): LivePageState {
  switch (message.type) {
    case 'choose':
      return { ...state, lab: { name: message.lab, log: [] } };
    case 'labs':
      return { ...state, labs: message };
    case 'done':
      return message.text === '' ? state : { ...state, said: { ok: message.ok, text: message.text } };
    default:
      return state.lab?.name === message.lab ? { ...state, lab: reduceLabState(state.lab, message) } : state;
  }
}

function reduceLabState(
  lab: LabViewState,
  message: Exclude<LivePageAction, { type: 'labs' | 'done' | 'choose' }>,
): LabViewState {
  switch (message.type) {
    case 'facts':
      return { ...lab, facts: message.facts };
    case 'state':
      return { ...lab, state: message.state };
    case 'strip':
      return { ...lab, strip: message.timeline };
    case 'log':
      return { ...lab, log: [...lab.log, ...message.entries].slice(-MAX_LOG_ENTRIES) };
    case 'test':
      return { ...lab, test: message.test };
    case 'packets': {
      const previousFrames = lab.packets?.runs || !message.runs ? (lab.packets?.frames ?? []) : []; // a new capture starts empty
      const frames = [...previousFrames, ...message.frames].slice(-MAX_PACKETS);
      return { ...lab, packets: { frames, runs: message.runs, file: message.file } };
    }
    case 'output':
      return { ...lab, output: message };
    case 'file':
      return { ...lab, file: message.file };
    case 'remarks':
      return { ...lab, checked: message };
    case 'close-file': {
      const { file: _, checked: __, ...rest } = lab;
      return rest;
    }
  }
}
