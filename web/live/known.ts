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

const MOST_LOG = 300;
const MOST_PACKETS = 100;

/** Server messages and user actions that change the page state. */
export type LivePageAction =
  | Exclude<PageMessage, { type: 'shell' | 'shell-ended' | 'go' }>
  | { readonly type: 'choose'; readonly lab: string }
  | { readonly type: 'close-file'; readonly lab: string };

export function learn(known: LivePageState, message: LivePageAction): LivePageState {
  switch (message.type) {
    case 'choose':
      return { ...known, lab: { name: message.lab, log: [] } };
    case 'labs':
      return { ...known, labs: message };
    case 'done':
      return message.text === '' ? known : { ...known, said: { ok: message.ok, text: message.text } };
    default:
      return known.lab?.name === message.lab ? { ...known, lab: learnOf(known.lab, message) } : known;
  }
}

function learnOf(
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
      return { ...lab, log: [...lab.log, ...message.entries].slice(-MOST_LOG) };
    case 'test':
      return { ...lab, test: message.test };
    case 'packets': {
      const before = lab.packets?.runs || !message.runs ? (lab.packets?.frames ?? []) : []; // a new capture starts empty
      const frames = [...before, ...message.frames].slice(-MOST_PACKETS);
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
