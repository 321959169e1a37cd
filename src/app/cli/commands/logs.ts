import { createInterface } from 'node:readline';
import { collectLabSecrets } from '../../../core/model/lab-secrets.ts';
import { requireNodeContainer, requireRunningLab } from '../../../deploy/observe.ts';
import { exitOnClosedStdout, isTerminal, print, printRaw } from '../../../report/terminal/print.ts';
import { commonArguments, defineCommand, flag, positional } from '../define-command.ts';
import { readLabName } from '../select.ts';
import { withSession } from '../session.ts';

/** `lab logs`: prints the logs of one node or all nodes, including programs that run in a guest kernel. */
export const logsCommand = defineCommand({
  arguments: {
    lab: commonArguments.runningLab,
    node: positional('[node]', 'Node name (default: all)', 'node'),
  },
  flags: {
    follow: flag('-f, --follow', 'Follow log output'),
    timestamps: flag('--timestamps', 'Show timestamps'),
    tail: flag('--tail <lines>', 'Number of lines to show from the end of the logs').count(),
    raw: flag('--raw', 'Do not escape control characters on a terminal'),
  },
  examples: ['lab logs fnat-keepalived lb1', 'lab logs fnat-keepalived -f --timestamps'],
  async run({ lab = readLabName(), node }, { follow = false, timestamps = false, tail, raw }) {
    exitOnClosedStdout();
    const write = raw || !isTerminal('stdout') ? printRaw : print;
    await withSession({ quiet: true }, async ({ engine, signal }) => {
      const running = await requireRunningLab(engine, lab);
      const nodes = node === undefined ? running.lab.nodes.map((n) => n.name) : [node];
      const redactor = collectLabSecrets(running.lab);
      const width = Math.max(...nodes.map((n) => n.length));
      const logOptions = { follow, timestamps, signal, ...(tail !== undefined && { tail }) };
      await Promise.all(
        nodes.map(async (n) => {
          const container = await requireNodeContainer(running, n);
          const prefix = node === undefined ? `${n.padEnd(width)} | ` : '';
          const input = await engine.logs(container.id, logOptions);
          // Console lines end in CRLF.
          for await (const line of createInterface({ input, crlfDelay: Number.POSITIVE_INFINITY }))
            write(`${prefix}${redactor.redact(line)}\n`);
        }),
      );
    });
  },
});
