import { once } from 'node:events';
import { Failure } from '../../core/errors/failure.ts';
import type { ExecStream } from '../../runtime/engine/engine.ts';
import type { Capture } from './options.ts';

/** tcpdump writes the pcap file header once it has started capturing. */
const PCAP_HEADER_BYTES = 24;

/** Wraps a tcpdump process, resolving once it is capturing. `interrupt` must make the process exit. */
export async function waitForCaptureStart(tcpdump: ExecStream, interrupt: () => Promise<unknown>): Promise<Capture> {
  let stderr = '';
  tcpdump.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr += text;
  });
  while (tcpdump.stdout.readableLength < PCAP_HEADER_BYTES) {
    if (tcpdump.stdout.readableEnded || tcpdump.stdout.destroyed)
      throw new Failure('capture-refused', { output: stderr.trim() });
    await Promise.race([once(tcpdump.stdout, 'readable'), once(tcpdump.stdout, 'end')]);
  }
  const stop = async () => {
    await interrupt();
  };
  const dispose = async () => {
    await stop();
    tcpdump.stdout.resume(); // discard unread output
    await tcpdump.exit;
  };
  return { pcap: tcpdump.stdout, stop, [Symbol.asyncDispose]: dispose };
}
