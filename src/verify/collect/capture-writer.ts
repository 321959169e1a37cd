import type { CheckResult } from '../../core/events.ts';
import type { Packet } from '../../core/net/packet.ts';
import { copyRedactedFrame, encodePcap, encodePcapRecords, type Frame } from '../../core/net/pcap.ts';
import type { RecordingEntry } from '../recording/entries.ts';
import type { PacketSource } from '../recording/recording.ts';
import type { Evidence } from '../results/evidence.ts';

/** Saves the frames of a test to the pcap files of its report, without their secrets. */
export interface CaptureWriter {
  /** Takes the next frame of a segment. `packet` must have a frame number. See `FrameSink`. */
  addFrame(frame: Frame, packet: Packet, isLeftOut?: boolean): void;
  /** Takes the next entry of the recording. `source` must still have the packets of the step or phase that it ends. */
  addEntry(entry: RecordingEntry, source: PacketSource): void;
  /** Takes a result before the next step or phase begins. */
  addResult(result: CheckResult, source: PacketSource): void;
  /**
   * Returns a result with the frame numbers of the files. It is complete after `addResult` for a failed or inconclusive
   * result, and after `end` for any other. Until then, it may cite fewer frames.
   */
  renumber(result: CheckResult): CheckResult;
  /** Writes the remaining frames, and returns what the recording's last entry says about the files. */
  end(source: PacketSource): Pick<RecordingEntry<'end'>, 'frames' | 'sample'>;
}

const MAX_UNSAVED_FRAMES = 1024;

/** Creates a writer that keeps every frame. */
export function createFullCaptureWriter(segments: readonly string[], evidence: Evidence): CaptureWriter {
  const files = new Map(segments.map((name) => [name, { frameCount: 0, unsaved: [] as Frame[] }]));
  const save = () => {
    for (const [name, { unsaved }] of files)
      if (unsaved.length > 0) evidence.appendPacket(name, encodePcapRecords(unsaved.splice(0)));
  };
  for (const name of segments) evidence.appendPacket(name, encodePcap([]));
  return {
    addFrame(frame, { segment }) {
      const file = files.get(segment);
      if (!file) return;
      file.frameCount++;
      file.unsaved.push(copyRedactedFrame(frame, evidence.redactor));
      if (file.unsaved.length === MAX_UNSAVED_FRAMES) save();
    },
    addEntry() {},
    addResult: save,
    renumber: (result) => result,
    end() {
      save();
      return { frames: Object.fromEntries([...files].map(([name, { frameCount }]) => [name, frameCount])) };
    },
  };
}
