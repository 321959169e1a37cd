/** Makes recordings small. Most of their frames belong to the probes, whose samples are recorded too. */
import { vi } from 'vitest';
import { PacketStore } from '../../../src/core/net/packet-store.ts';
import { parsePacket } from '../../../src/core/net/parse-packet.ts';
import type { Frame } from '../../../src/core/net/pcap.ts';
import { groupBy, sum } from '../../../src/core/util/lists.ts';
import type { RecordedRun, VariantRecording } from './recording.ts';

/** A smaller group of frames does not pay for the replay that shows whether it is needed. */
const MIN_GROUP_SHARE = 0.1;
/** About 25 KB in an archive, but half a megabyte with TLS, which cannot be compressed. */
const SMALL_RECORDING_BYTES = 1e6;

function filterFrames(
  recording: VariantRecording,
  keeps: (frame: Frame, segment: string) => boolean,
): VariantRecording {
  const runs = recording.runs.map((run) => {
    const segments = Object.entries(run.frames).map(([name, list]) => [name, list.filter((f) => keeps(f, name))]);
    return { ...run, frames: Object.fromEntries(segments) };
  });
  return { ...recording, runs };
}

/** Runs `replay`. Returns its result, and the recording with only the frames that it has read. */
export async function keepReadFrames<T>(
  recording: VariantRecording,
  replay: () => Promise<T>,
): Promise<[T, VariantRecording]> {
  const readTimesUs = new Set<number>();
  const { packetsSince } = PacketStore.prototype;
  const spy = vi.spyOn(PacketStore.prototype, 'packetsSince').mockImplementation(function (this: PacketStore, ...args) {
    const packets = packetsSince.apply(this, args);
    for (const { timeUs } of packets) readTimesUs.add(timeUs);
    return packets;
  });
  const result = await replay().finally(() => spy.mockRestore());
  return [result, filterFrames(recording, ({ timeUs }) => readTimesUs.has(timeUs))];
}

function listFrames({ frames }: RecordedRun): readonly Frame[] {
  return Object.values(frames).flat();
}

function countBytes(frames: readonly Frame[]): number {
  return sum(frames.map(({ bytes }) => bytes.length));
}

/** Groups the frames of a run by their protocol, and by the checkpoint or fault that follows them. */
function groupFrames(run: RecordedRun): readonly (readonly Frame[])[] {
  const boundariesUs = run.entries.filter(({ kind }) => kind === 'checkpoint' || kind === 'fault').map((e) => e.timeUs);
  const getGroup = (frame: Frame) => {
    const period = boundariesUs.findIndex((endUs) => frame.timeUs <= endUs);
    return `${parsePacket(frame, '', 0).kind} ${period}`;
  };
  return [...groupBy(listFrames(run), getGroup).values()];
}

/**
 * Returns a large recording without those of its largest groups of frames that `isEquivalent` allows to remove. A check that passed
 * because none of them was wrong then no longer sees them.
 */
export async function removeLargeGroups(
  recording: VariantRecording,
  isEquivalent: (trimmed: VariantRecording) => Promise<boolean>,
): Promise<VariantRecording> {
  const totalBytes = countBytes(recording.runs.flatMap(listFrames));
  if (totalBytes < SMALL_RECORDING_BYTES) return recording;
  const groups = recording.runs.flatMap(groupFrames);
  let trimmed = recording;
  for (const group of groups.filter((frames) => countBytes(frames) >= MIN_GROUP_SHARE * totalBytes)) {
    const frames = new Set(group);
    const candidate = filterFrames(trimmed, (frame) => !frames.has(frame));
    if (await isEquivalent(candidate)) trimmed = candidate;
  }
  return trimmed;
}
