import { createWriteStream } from 'node:fs';
import { dockerEngine } from '../engine/docker.ts';
import type { Engine } from '../engine/engine.ts';
import { Failure } from '../failure.ts';
import { captureCommand } from '../library/capture-command.ts';
import { shownStream } from '../output/print.ts';
import { openRestricted, PRIVATE_MODES } from '../permissions.ts';
import { mustRun } from '../plan/observe.ts';
import { runIn } from './exec.ts';

/**
 * `lab capture`: captures packets on a node or segment, as text or pcap. Interfaces and segments are captured from the
 * fabric; other devices (tunl0, bond1, any) are captured inside the node. Returns tcpdump's exit code.
 */
export async function capture(
  name: string,
  where: string,
  filter: readonly string[],
  options: { write?: string; count?: number },
): Promise<number> {
  const engine = dockerEngine();
  try {
    const running = await mustRun(engine, name);
    const { container, argv } = await captureCommand(running, where, filter, {
      pcap: options.write !== undefined,
      ...(options.count === undefined ? {} : { count: options.count }),
    });
    if (filter.length > 0) await mustBeFilter(engine, container, argv);
    const { write } = options;
    const file =
      write === undefined || write === '-'
        ? undefined
        : createWriteStream(write, { fd: openRestricted(write, 'w', PRIVATE_MODES.file) });
    const lost = new Promise<never>((_, reject) => {
      file?.once('error', (error) => reject(new Failure('no-access', { path: write ?? '', said: error.message })));
    });
    const captured = runIn(engine, container, argv, {
      tty: false,
      errorsTo: shownStream('stderr'),
      ...(file ? { to: file } : write === undefined ? { to: shownStream('stdout') } : {}),
    });
    const code = await Promise.race([captured, lost]);
    if (file) await new Promise((done) => file.end(done));
    return code;
  } finally {
    engine.close();
  }
}

/**
 * Compiles the filter with `tcpdump -d`.
 * @throws Failure with tcpdump's message if the filter is invalid.
 */
async function mustBeFilter(engine: Engine, container: string, argv: readonly string[]): Promise<void> {
  const at = argv.indexOf('tcpdump') + 1;
  const { code, stderr } = await engine.exec(container, [...argv.slice(0, at), '-d', ...argv.slice(at)]);
  if (code === 0) return;
  const said = stderr.split('\n').findLast((line) => line.startsWith('tcpdump: ')) ?? stderr;
  throw new Failure('capture-refused', { said: said.replace('tcpdump: ', '').trim() });
}
