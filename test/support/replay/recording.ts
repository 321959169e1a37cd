/**
 * Everything that one `lab test` has learnt from its labs. It has no model and no verdict: a replay derives both from the
 * files and from these observations.
 */
import { createHash } from 'node:crypto';
import type { Lab } from '../../../src/core/model/lab.ts';
import { listStepFaults } from '../../../src/core/model/step.ts';
import type { ExecOptions } from '../../../src/runtime/engine/engine.ts';
import type { RecordingEntry } from '../../../src/verify/recording/entries.ts';
import type { Candidate } from '../../../src/verify/scenario/trials.ts';
import type { PacketsBySegment } from '../archive.ts';
import { readCompressedFile, writeCompressedFile } from '../compressed-file.ts';
import { decodePackets, encodePackets, type PacketColumns } from './packet-columns.ts';
import type { Tape } from './tape.ts';

/** One test of a lab. `--since` has several. */
export interface RecordedRun {
  /** Without the entry `end`. */
  readonly entries: readonly RecordingEntry[];
  readonly packets: PacketsBySegment;
  /** The name that the lab got from the path of loose files, which differs in a replay. Some checks have it as their subject. */
  readonly importedName?: string | undefined;
  readonly isVirtual: boolean;
  readonly alreadyRunning: boolean;
  /** If the lab is a copy, the commands that read the blank nodes of its original. */
  readonly original?: Tape | undefined;
  /** The commands that read the running lab before its first step. */
  readonly discovery: Tape;
  /** The commands that have searched blank nodes for edits that are not loaded, if there were any such commands. */
  readonly editSearch?: Tape | undefined;
  /** The result of `listSteps`. The entries refer to steps by their index. */
  readonly steps: readonly string[];
  /** The trials of the diagnosis. */
  readonly experiments: Tape;
  /** The content of snapshot.json, which `--since` compares. */
  readonly snapshot?: string | undefined;
}

export interface VariantRecording {
  /** The commands in containers of their own, which expand scripts of ipvsadm commands. */
  readonly traces: Tape;
  /** The commands in each copy of the lab in which proxies or scripts were observed. */
  readonly copies: readonly Tape[];
  readonly runs: readonly RecordedRun[];
}

/** The payloads of all runs are the buffers of the file. */
type StoredRun = Omit<RecordedRun, 'packets'> & {
  readonly packets: Omit<PacketColumns, 'payloads'>;
  readonly payloadCount: number;
};
type StoredRecording = Omit<VariantRecording, 'runs'> & { readonly runs: readonly StoredRun[] };

/** @param editText See `writeCompressedFile`. */
export function writeRecording(path: string, recording: VariantRecording, editText?: (text: string) => string): void {
  const payloadsByRun: (readonly Buffer[])[] = [];
  const runs = recording.runs.map((run): StoredRun => {
    const { payloads, ...packets } = encodePackets(run.packets);
    payloadsByRun.push(payloads);
    return { ...run, packets, payloadCount: payloads.length };
  });
  const value: StoredRecording = { ...recording, runs };
  writeCompressedFile(path, { value, buffers: payloadsByRun.flat() }, editText);
}

export function readRecording(path: string): VariantRecording {
  const { value, buffers } = readCompressedFile<StoredRecording>(path);
  const remaining = [...buffers];
  const runs = value.runs.map(({ packets, payloadCount, ...run }) => {
    const payloads = remaining.splice(0, payloadCount);
    return { ...run, packets: decodePackets({ ...packets, payloads }) };
  });
  return { ...value, runs };
}

/** Describes the steps of a scenario without their wording, as in `fault kill:lb1`. */
export function listSteps({ scenario }: Lab): readonly string[] {
  return scenario.map((step) => [step.kind, ...listStepFaults(step).map(({ text }) => text)].join(' '));
}

export function hash(data: string | Buffer): string {
  return createHash('sha256').update(data).digest('hex');
}

/** Identifies a command on a tape. */
export function describeCommand(node: string, command: readonly string[], { input }: ExecOptions = {}): string {
  return [`${node}:`, ...command, ...(input === undefined ? [] : [`< ${hash(input).slice(0, 16)}`])].join(' ');
}

/** Identifies a trial on a tape by what it changes. */
export function describeTrial(candidates: readonly Candidate[]): string {
  const changes = candidates.map(({ node, correction, line }) => {
    if (!line) return `${node}: ${correction?.apply}`;
    const added = line.added.map(({ text }) => text);
    return `${node}: ${line.file.path}:${line.at.number} -${line.removed.length} +${added.join('\n')}`;
  });
  return `try ${changes.join('; ')}`;
}
