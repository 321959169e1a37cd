import { createInterface } from 'node:readline';
import { collectLabSecrets } from '../../../core/model/lab-secrets.ts';
import type { Redactor } from '../../../core/text/secrets.ts';
import { requireNodeContainer, requireRunningLab } from '../../../deploy/observe.ts';
import { exitOnClosedStdout, isTerminal, print, printRaw } from '../../../report/terminal/print.ts';
import type { Engine } from '../../../runtime/engine/engine.ts';
import { booleanFlag, commonArguments, countFlag, defineCommand, optionalArgument } from '../define-command.ts';
import { getCurrentLabName } from '../select.ts';
import { withSession } from '../session.ts';

export const logsCommand = defineCommand({
  arguments: {
    lab: commonArguments.runningLab,
    node: optionalArgument('[node]', 'Node name (default: all)', 'node'),
  },
  flags: {
    follow: booleanFlag('-f, --follow', 'Follow log output'),
    timestamps: booleanFlag('--timestamps', 'Show timestamps'),
    tail: countFlag('--tail <lines>', 'Number of lines to show from the end of the logs'),
    raw: booleanFlag('--raw', 'Do not escape control characters on a terminal'),
  },
  examples: ['lab logs fnat-keepalived lb1', 'lab logs fnat-keepalived -f --timestamps'],
  run: ({ lab = getCurrentLabName(), node }, options) => runLogs(lab, node, options),
});

interface LogsOptions {
  readonly follow?: boolean;
  readonly timestamps?: boolean;
  readonly tail?: number;
  readonly raw?: boolean;
}

/** `lab logs`: prints the logs of one node or all nodes, including programs that run in a guest kernel. */
async function runLogs(name: string, node: string | undefined, options: LogsOptions): Promise<number> {
  exitOnClosedStdout();
  await withSession({ quiet: true }, async ({ engine, signal }) => {
    const running = await requireRunningLab(engine, name);
    const nodes = node === undefined ? running.lab.nodes.map((n) => n.name) : [node];
    const redactor = collectLabSecrets(running.lab);
    const width = Math.max(...nodes.map((n) => n.length));
    await Promise.all(
      nodes.map(async (n) => {
        const container = await requireNodeContainer(running, n);
        const prefix = node === undefined ? `${n.padEnd(width)} | ` : '';
        await printContainerLogs(engine, container.id, prefix, options, signal, redactor);
      }),
    );
  });
  return 0;
}

async function printContainerLogs(
  engine: Engine,
  id: string,
  prefix: string,
  options: LogsOptions,
  signal: AbortSignal,
  redactor: Redactor,
): Promise<void> {
  const stream = await engine.logs(id, {
    follow: options.follow ?? false,
    timestamps: options.timestamps ?? false,
    signal,
    ...(options.tail === undefined ? {} : { tail: options.tail }),
  });
  const write = options.raw || !isTerminal('stdout') ? printRaw : print;
  // Console lines end in CRLF.
  for await (const line of createInterface({ input: stream, crlfDelay: Number.POSITIVE_INFINITY }))
    write(`${prefix}${redactor.redact(line)}\n`);
}
