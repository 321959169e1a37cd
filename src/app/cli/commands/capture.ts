import { createWriteStream } from 'node:fs';
import { Failure } from '../../../core/errors/failure.ts';
import { openRestricted, PRIVATE_MODES } from '../../../core/util/permissions.ts';
import { requireRunningLab } from '../../../deploy/observe.ts';
import { createSanitizedStream } from '../../../report/terminal/print.ts';
import { createDockerEngine } from '../../../runtime/engine/docker.ts';
import type { Engine } from '../../../runtime/engine/engine.ts';
import { buildTcpdumpCommand } from '../../library/capture-command.ts';
import { execAttached } from './exec.ts';

/**
 * `lab capture`: captures packets on a node or segment, as text or pcap. Interfaces and segments are captured from the
 * fabric; other devices (tunl0, bond1, any) are captured inside the node. Returns tcpdump's exit code.
 */
export async function runCapture(
  name: string,
  location: string,
  filter: readonly string[],
  options: { write?: string; count?: number },
): Promise<number> {
  const engine = createDockerEngine();
  try {
    const running = await requireRunningLab(engine, name);
    const { container, argv } = await buildTcpdumpCommand(running, location, filter, {
      pcap: options.write !== undefined,
      ...(options.count === undefined ? {} : { count: options.count }),
    });
    if (filter.length > 0) await validateFilter(engine, container, argv);
    const { write } = options;
    const file =
      write === undefined || write === '-'
        ? undefined
        : createWriteStream(write, { fd: openRestricted(write, 'w', PRIVATE_MODES.file) });
    const writeFailure = new Promise<never>((_, reject) => {
      file?.once('error', (error) => reject(new Failure('no-access', { path: write ?? '', output: error.message })));
    });
    const stdout = write === undefined ? createSanitizedStream('stdout') : file;
    const captured = execAttached(engine, container, argv, {
      tty: false,
      stderr: createSanitizedStream('stderr'),
      ...(stdout ? { stdout } : {}),
    });
    const code = await Promise.race([captured, writeFailure]);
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
async function validateFilter(engine: Engine, container: string, argv: readonly string[]): Promise<void> {
  const argsStart = argv.indexOf('tcpdump') + 1;
  const { code, stderr } = await engine.exec(container, [...argv.slice(0, argsStart), '-d', ...argv.slice(argsStart)]);
  if (code === 0) return;
  const message = stderr.split('\n').findLast((line) => line.startsWith('tcpdump: ')) ?? stderr;
  throw new Failure('capture-refused', { output: message.replace('tcpdump: ', '').trim() });
}
