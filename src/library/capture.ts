import { once } from 'node:events';
import type { ExecStream } from '../engine/engine.ts';
import { Failure } from '../failure.ts';
import type { Capture } from './options.ts';

/** tcpdump writes the pcap file header once it has started capturing. */
const HEADER_BYTES = 24;

/** Wraps a tcpdump process, resolving once it is capturing. `interrupt` must make the process exit. */
export async function capturing(run: ExecStream, interrupt: () => Promise<unknown>): Promise<Capture> {
  let said = '';
  run.stderr.setEncoding('utf8').on('data', (text: string) => {
    said += text;
  });
  while (run.stdout.readableLength < HEADER_BYTES) {
    if (run.stdout.readableEnded || run.stdout.destroyed) throw new Failure('capture-refused', { said: said.trim() });
    await Promise.race([once(run.stdout, 'readable'), once(run.stdout, 'end')]);
  }
  const stop = async () => {
    await interrupt();
  };
  const dispose = async () => {
    await stop();
    run.stdout.resume(); // discard unread output
    await run.exit;
  };
  return { pcap: run.stdout, stop, [Symbol.asyncDispose]: dispose };
}
