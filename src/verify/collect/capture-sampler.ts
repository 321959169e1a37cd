// Chooses the frames that a report keeps. Checks never depend on it: they read the capture in memory.

import type { CheckResult } from '../../core/events.ts';
import type { Lab } from '../../core/model/lab.ts';
import { listServices } from '../../core/model/lookup.ts';
import { isVirtualService } from '../../core/model/service.ts';
import type { Packet } from '../../core/net/packet.ts';
import { isControlPacket } from '../../core/net/packet-store.ts';
import { copyRedactedFrame, encodePcap, encodePcapRecords, type Frame } from '../../core/net/pcap.ts';
import type { Capture } from '../analysis/hops.ts';
import { traceSample } from '../analysis/sample-path.ts';
import { isHeld } from '../analysis/samples.ts';
import type { RecordingEntry } from '../recording/entries.ts';
import { parseFrameCitation, renumberFrames } from '../recording/frame-citations.ts';
import { type PacketSource, packetHistoryUs } from '../recording/recording.ts';
import { type Evidence, getDiagnosisPcapName } from '../results/evidence.ts';
import type { CaptureWriter } from './capture-writer.ts';

/** Covers a request line with its Host header, a status line, a PROXY header and a DNS question. */
export const MAX_PAYLOAD_BYTES = 256;
/** How many of the frames that a result cites are kept. A check that passes again, as after each recovery, shows little new. */
export const MAX_CITED_FRAMES = { problem: 256, first: 16, repeated: 2 };
/** How many lost requests of a step or phase keep their path. */
const MAX_TRACED_REQUESTS = 16;
/** The frames around all problems of a run. Each problem gets half of what is left, because later ones often repeat the first. */
export const MAX_CONTEXT_BYTES = 1_000_000;
const PCAP_RECORD_BYTES = 16;
const FRAMES_PER_WRITE = 4096;

/** A frame that a check can still see. */
interface PendingFrame {
  readonly frame: Frame;
  readonly packet: Packet;
}

/** The frames of one segment. Their numbers are those of the whole capture, unless they are called saved. */
interface SegmentSample {
  /** In the order of their numbers. */
  readonly pending: PendingFrame[];
  readonly selectedNumbers: Set<number>;
  readonly selectedTimesUs: Set<number>;
  /** Each kept frame's number in the file. */
  readonly savedNumbers: Map<number, number>;
  readonly savedTimesUs: Set<number>;
  /** The frames up to this number need not be written for the diagnosis any more. */
  lastDiagnosisNumber: number;
  diagnosisFrameCount: number;
}

/**
 * Writes a sample of a capture: all control packets, the frames that results cite, the paths of some lost requests, and the
 * traffic around a failed or inconclusive check. A frame is kept or dropped when the checks can no longer see it.
 *
 * A problem is printed with its frame numbers at once, so it writes the frames up to then. If a later result cites another of
 * those, that frame is out of order in the file.
 *
 * All that a failed check could see also goes to a temporary file, so that the sample has no influence on the diagnosis.
 */
export class CaptureSampler implements CaptureWriter {
  readonly #lab: Lab;
  readonly #evidence: Evidence;
  readonly #segments = new Map<string, SegmentSample>();
  readonly #lostRequests: RecordingEntry<'sample'>[] = [];
  readonly #tracedRequestsUs: number[] = [];
  /** The checks that have had a result, as `ID SUBJECT`. */
  readonly #reportedChecks = new Set<string>();
  #contextBytesLeft: number;
  /** The frames up to this time have been considered as the context of a problem. */
  #contextEndUs = 0;
  #latestUs = 0;

  constructor(lab: Lab, segments: readonly string[], evidence: Evidence) {
    this.#lab = lab;
    this.#evidence = evidence;
    this.#contextBytesLeft = MAX_CONTEXT_BYTES / (lab.partStarts?.length ?? 1);
    for (const name of segments) {
      evidence.appendPacket(name, encodePcap([]));
      this.#segments.set(name, {
        pending: [],
        selectedNumbers: new Set(),
        selectedTimesUs: new Set(),
        savedNumbers: new Map(),
        savedTimesUs: new Set(),
        lastDiagnosisNumber: 0,
        diagnosisFrameCount: 0,
      });
    }
  }

  addFrame(frame: Frame, packet: Packet, isLeftOut = false): void {
    if (!isLeftOut) this.#segments.get(packet.segment)?.pending.push({ frame, packet });
    this.#latestUs = Math.max(this.#latestUs, frame.timeUs);
  }

  addEntry(entry: RecordingEntry, source: PacketSource): void {
    if (entry.kind === 'sample' && !entry.sample.ok && !isHeld(entry.sample)) this.#lostRequests.push(entry);
    if (entry.kind !== 'step' && entry.kind !== 'phase') return;
    this.#selectLostRequests(source);
    const beforeUs = entry.timeUs - packetHistoryUs(this.#lab);
    for (const [name, segment] of this.#segments) {
      const firstVisible = segment.pending.findIndex(({ frame }) => frame.timeUs >= beforeUs);
      this.#save(name, segment, segment.pending.splice(0, firstVisible < 0 ? Infinity : firstVisible));
    }
  }

  addResult(result: CheckResult, source: PacketSource): void {
    const isProblem = result.verdict === 'failed' || result.verdict === 'inconclusive';
    const check = `${result.id} ${result.subject}`;
    const isRepeated = result.verdict === 'passed' && this.#reportedChecks.has(check);
    this.#reportedChecks.add(check);
    const maxUsualFrames = isRepeated ? MAX_CITED_FRAMES.repeated : MAX_CITED_FRAMES.first;
    const maxFrames = isProblem ? MAX_CITED_FRAMES.problem : maxUsualFrames;
    for (const { segment, frameNumbers } of result.evidence.flatMap((text) => parseFrameCitation(text) ?? []))
      for (const number of frameNumbers.slice(0, maxFrames)) this.#segments.get(segment)?.selectedNumbers.add(number);
    for (const { segment, timeUs } of result.frames?.slice(0, maxFrames) ?? [])
      this.#segments.get(segment)?.selectedTimesUs.add(timeUs);
    if (result.verdict === 'failed') this.#saveForDiagnosis();
    if (!isProblem) return;
    this.#selectContext(result);
    this.#saveAll(source);
  }

  renumber(result: CheckResult): CheckResult {
    const getSavedNumber = (segment: string, number: number) => this.#segments.get(segment)?.savedNumbers.get(number);
    const evidence = result.evidence.map((text) => renumberFrames(text, getSavedNumber));
    const frames = result.frames?.filter(({ segment, timeUs }) =>
      this.#segments.get(segment)?.savedTimesUs.has(timeUs),
    );
    return { ...result, evidence, ...(frames && { frames }) };
  }

  end(source: PacketSource): Pick<RecordingEntry<'end'>, 'frames' | 'sample'> {
    this.#saveAll(source);
    const count = (getCount: (segment: SegmentSample) => number) =>
      Object.fromEntries([...this.#segments].map(([name, segment]) => [name, getCount(segment)]));
    const diagnosisFrames = count((segment) => segment.diagnosisFrameCount);
    return {
      frames: count((segment) => segment.savedNumbers.size),
      sample: { tracedRequestsUs: this.#tracedRequestsUs, diagnosisFrames },
    };
  }

  #select({ segment, frameNumber = 0 }: Packet): void {
    this.#segments.get(segment)?.selectedNumbers.add(frameNumber);
  }

  #selectLostRequests(source: PacketSource): void {
    const capture: Capture = {
      lab: this.#lab,
      packets: ({ startUs = 0, endUs } = {}, selection = 'all') => source.packetsSince(startUs, endUs, selection),
    };
    const lost = this.#lostRequests.splice(0);
    const stride = Math.ceil(lost.length / MAX_TRACED_REQUESTS);
    for (const { node, sample } of lost.filter((_, index) => index % stride === 0)) {
      for (const { frame } of traceSample(capture, node, sample)) this.#select(frame);
      this.#tracedRequestsUs.push(sample.at);
    }
  }

  /** Prefers the packets of the result's service, and then those that are closest to its first wrong frame, or else the latest. */
  #selectContext({ service, frames = [] }: CheckResult): void {
    const candidates = [...this.#segments.values()]
      .flatMap(({ pending }) => pending)
      .filter(({ packet }) => packet.timeUs > this.#contextEndUs && !isControlPacket(packet));
    this.#contextEndUs = this.#latestUs;
    const addresses = listServiceAddresses(this.#lab, service);
    const isRelated = (packet: Packet) => 'src' in packet && (addresses.has(packet.src) || addresses.has(packet.dst));
    const focusUs = frames.find(({ unexpected }) => unexpected)?.timeUs ?? this.#latestUs;
    const ranked = candidates
      .map(({ frame, packet }) => ({
        packet,
        bytes: PCAP_RECORD_BYTES + getKeptLength(frame, packet),
        rank: isRelated(packet) ? 0 : 1,
        distanceUs: Math.abs(packet.timeUs - focusUs),
      }))
      .sort((a, b) => a.rank - b.rank || a.distanceUs - b.distanceUs);
    const minBytesLeft = this.#contextBytesLeft / 2;
    for (const { packet, bytes } of ranked) {
      if (this.#contextBytesLeft - bytes < minBytesLeft) break;
      this.#contextBytesLeft -= bytes;
      this.#select(packet);
    }
  }

  #saveAll(source: PacketSource): void {
    this.#selectLostRequests(source);
    for (const [name, segment] of this.#segments) this.#save(name, segment, segment.pending);
  }

  /** Writes those of the frames that are to be kept, unless they have been written. */
  #save(name: string, segment: SegmentSample, frames: readonly PendingFrame[]): void {
    const { selectedNumbers, selectedTimesUs, savedNumbers } = segment;
    const kept: Frame[] = [];
    for (const { frame, packet } of frames) {
      const { frameNumber = 0, timeUs } = packet;
      const isKept = selectedNumbers.has(frameNumber) || selectedTimesUs.has(timeUs) || isControlPacket(packet);
      if (!isKept || savedNumbers.has(frameNumber)) continue;
      savedNumbers.set(frameNumber, savedNumbers.size + 1);
      segment.savedTimesUs.add(timeUs);
      // A secret that the cut would divide is only recognized in the whole frame.
      const { bytes, originalLength = bytes.length } = copyRedactedFrame(frame, this.#evidence.redactor);
      kept.push({ timeUs, bytes: bytes.subarray(0, getKeptLength(frame, packet)), originalLength });
    }
    if (kept.length > 0) this.#evidence.appendPacket(name, encodePcapRecords(kept));
  }

  /** Leaves out the control packets, which the sample has in full. */
  #saveForDiagnosis(): void {
    const evidence = this.#evidence;
    for (const [name, segment] of this.#segments) {
      const isNew = ({ frameNumber = 0 }: Packet) => frameNumber > segment.lastDiagnosisNumber;
      const frames = segment.pending.filter(({ packet }) => isNew(packet) && !isControlPacket(packet));
      if (frames.length === 0) continue;
      const file = getDiagnosisPcapName(name);
      if (segment.diagnosisFrameCount === 0) evidence.append(file, encodePcap([]));
      for (let start = 0; start < frames.length; start += FRAMES_PER_WRITE) {
        const batch = frames.slice(start, start + FRAMES_PER_WRITE);
        evidence.append(file, encodePcapRecords(batch.map(({ frame }) => copyRedactedFrame(frame, evidence.redactor))));
      }
      segment.diagnosisFrameCount += frames.length;
      segment.lastDiagnosisNumber = frames.at(-1)?.packet.frameNumber ?? 0;
    }
  }
}

/** Returns the length of a frame without its bulk payload. */
function getKeptLength({ bytes }: Frame, packet: Packet): number {
  const payloadBytes = 'payload' in packet ? packet.payload.length : 0;
  return bytes.length - Math.max(0, payloadBytes - MAX_PAYLOAD_BYTES);
}

/** Returns the addresses of a virtual service and its servers. */
function listServiceAddresses(lab: Lab, name: string | undefined): ReadonlySet<string> {
  const service = listServices(lab).find((candidate) => candidate.name === name);
  if (!service || !isVirtualService(service)) return new Set();
  return new Set([service.vip, ...service.realServers.map(({ address }) => address)]);
}
