import { randomUUID } from 'node:crypto';
import { collectLabSecrets } from '../../core/model/lab-secrets.ts';
import { createRedactingSink } from '../../core/net/pcap.ts';
import { requireRunningLab } from '../../deploy/observe.ts';
import { toFramePage } from '../../report/page/frames.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { startPacketCapture } from '../../runtime/fabric/capture.ts';
import { DOWNLOAD_PATH_PREFIX } from './guard.ts';
import type { PageMessage, UiRequest } from './messages.ts';

const FLUSH_INTERVAL_MS = 250;
const MAX_PACKETS = 20_000;
/** An empty filter would make it look like the capture of a test, which pauses the probe. */
const MATCH_ALL_FILTER = 'greater 0';

/** A capture that a page has started. */
export interface LiveCapture {
  /** The URL path of its pcap file. */
  readonly file: string;
  /** The pcap file so far. */
  readonly chunks: readonly Buffer[];
  stop(): Promise<void>;
}

/**
 * Starts capturing on a segment. `filter` is a pcap-filter(7) expression; an empty one matches everything. Sends the
 * decoded packets several times a second, and a last message when the capture stops.
 * @throws Failure if the filter is invalid.
 */
export async function startLiveCapture(
  engine: Engine,
  { lab: name, segment, filter }: Extract<UiRequest, { type: 'capture' }>,
  send: (message: PageMessage) => void,
): Promise<LiveCapture> {
  const { lab, fabric } = await requireRunningLab(engine, name);
  if (!lab.segments.some((s) => s.name === segment)) throw new Error(`there is no segment "${segment}" in ${name}`);
  const chunks: Buffer[] = [];
  const file = `${DOWNLOAD_PATH_PREFIX}capture/${randomUUID()}`;
  const savePackets = createRedactingSink((_, chunk) => chunks.push(chunk), collectLabSecrets(lab));
  const capture = await startPacketCapture(engine, fabric.id, [segment], savePackets, {
    filter: filter.trim() || MATCH_ALL_FILTER,
  });
  const abortController = new AbortController();
  const { signal } = abortController;
  const sendPackets = async () => {
    let originUs = 0;
    for (let count = 0; !signal.aborted && !capture.ended && count < MAX_PACKETS; ) {
      const packets = capture.packetsSince(0);
      capture.discardBefore(Infinity);
      originUs ||= packets[0]?.timeUs ?? 0;
      count += packets.length;
      const frames = packets.map((packet) => toFramePage(lab, packet, { originUs }));
      if (frames.length > 0) send({ type: 'packets', lab: name, file, frames, isRunning: true });
      await engine.clock.sleep(FLUSH_INTERVAL_MS, signal).catch(() => undefined); // aborted by stop()
    }
    send({ type: 'packets', lab: name, file, frames: [], isRunning: false });
  };
  const done = sendPackets().finally(() => capture.close());
  const stop = () => {
    abortController.abort();
    return done;
  };
  return { file, chunks, stop };
}
