import { createInterface } from 'node:readline';
import { collectLabSecrets } from '../../../core/model/lab-secrets.ts';
import { requireNodeContainer, requireRunningLab } from '../../../deploy/observe.ts';
import { exitOnClosedStdout, isTerminal, print, printRaw } from '../../../report/terminal/print.ts';
import { booleanFlag, commonArguments, countFlag, defineCommand, positional } from '../define-command.ts';
import { readLabName } from '../select.ts';
import { withSession } from '../session.ts';

/** `lab logs`: prints the logs of one node or all nodes, including programs that run in a guest kernel. */
export const logsCommand = defineCommand({
  arguments: {
    lab: commonArguments.runningLab,
    node: positional('[node]', 'Node name (default: all)', 'node'),
  },
  flags: {
    follow: booleanFlag('-f, --follow', 'Follow log output'),
    timestamps: booleanFlag('--timestamps', 'Show timestamps'),
    tail: countFlag('--tail <lines>', 'Number of lines to show from the end of the logs'),
    raw: booleanFlag('--raw', 'Do not escape control characters on a terminal'),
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
      await Promise.all(
        nodes.map(async (n) => {
          const container = await requireNodeContainer(running, n);
          const prefix = node === undefined ? `${n.padEnd(width)} | ` : '';
          const input = await engine.logs(container.id, {
            follow,
            timestamps,
            signal,
            ...(tail !== undefined && { tail }),
          });
          // Console lines end in CRLF.
          for await (const line of createInterface({ input, crlfDelay: Number.POSITIVE_INFINITY }))
            write(`${prefix}${redactor.redact(line)}\n`);
        }),
      );
    });
    return 0;
  },
});
