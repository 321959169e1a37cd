import { createWriteStream } from 'node:fs';
import { createNoAccessFailure, openRestricted, PRIVATE_MODES } from '../../../core/util/safe-files.ts';
import { createSanitizedStream } from '../../../report/terminal/print.ts';
import type { Engine } from '../../../runtime/engine/engine.ts';
import { buildTcpdumpCommand, createCaptureFailure } from '../../library/capture.ts';
import { commonArguments, defineCommand, flag, positional } from '../define-command.ts';
import { execAttached, withRunningLab } from './exec.ts';

/**
 * `lab capture`: captures packets on a node or segment, as text or pcap. Interfaces and segments are captured from the
 * fabric; other devices (tunl0, bond1, any) are captured inside the node. Returns tcpdump's exit code.
 */
export const captureCommand = defineCommand({
  arguments: {
    lab: commonArguments.requiredRunningLab,
    where: positional(
      '<where>',
      'Node, segment, or NODE:DEVICE (DEVICE is an interface, a segment, tunl0, bond1, ...)',
      'capture-point',
    ),
    filter: positional('[filter...]', 'Filter expression in tcpdump syntax (default: all packets)'),
  },
  flags: {
    write: flag('-w, --write <file>', 'Write pcap to a file (- for stdout)', 'file'),
    count: flag('-c, --count <n>', 'Stop after n packets').count(),
  },
  passThrough: true,
  examples: [
    'lab capture fnat-keepalived lb1:eth0 vrrp',
    'lab capture -w - tun-one-arm lan | wireshark -k -i -',
    'lab capture -w rs1.pcap -c 100 tun-one-arm rs1:tunl0 tcp port 80',
  ],
  run: ({ lab, where, filter }, { write, count }) =>
    withRunningLab(lab, async (engine, running) => {
      const pcap = write !== undefined;
      const { container, argv } = await buildTcpdumpCommand(running, where, filter, { pcap, count });
      if (filter.length > 0) await validateFilter(engine, container, argv);
      const file =
        pcap && write !== '-'
          ? createWriteStream(write, { fd: openRestricted(write, 'w', PRIVATE_MODES.file) })
          : undefined;
      const writeFailure = new Promise<never>((_, reject) => {
        file?.once('error', (error) => reject(createNoAccessFailure(write ?? '', error.message)));
      });
      const stdout = pcap ? file : createSanitizedStream('stdout');
      const stderr = createSanitizedStream('stderr');
      const exit = execAttached(engine, container, argv, { tty: false, stdout, stderr });
      const code = await Promise.race([exit, writeFailure]);
      if (file) await new Promise((done) => file.end(done));
      return code;
    }),
});

/**
 * Compiles the filter with `tcpdump -d`.
 * @throws Failure with tcpdump's message if the filter is invalid.
 */
async function validateFilter(engine: Engine, container: string, argv: readonly string[]): Promise<void> {
  const argsStart = argv.indexOf('tcpdump') + 1;
  const { code, stderr } = await engine.exec(container, [...argv.slice(0, argsStart), '-d', ...argv.slice(argsStart)]);
  if (code === 0) return;
  const message = stderr.split('\n').findLast((line) => line.startsWith('tcpdump: ')) ?? stderr;
  throw createCaptureFailure(message.replace('tcpdump: ', '').trim());
}
