import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { commandError, environmentError } from '../../../core/errors/failure.ts';
import { scriptCommand } from '../../../core/util/shell.ts';
import { LabExecutor } from '../../../deploy/lab-executor.ts';
import { requireNodeContainer, requireRunningLab } from '../../../deploy/observe.ts';
import { print } from '../../../report/terminal/print.ts';
import { startSignalableExec } from '../../../runtime/engine/exec-runner.ts';
import { discoverServices } from '../../../verify/actions/discover-services.ts';
import { listForwardTargets, parseForwardTarget } from '../../library/forward-target.ts';
import { commonArguments, defineCommand, positional } from '../define-command.ts';
import { readLabName } from '../select.ts';
import { type CommandSession, withSession } from '../session.ts';

/** `lab port-forward`: relays local TCP connections through the lab's client until it is interrupted. */
export const portForwardCommand = defineCommand({
  arguments: {
    lab: commonArguments.runningLab,
    services: positional(
      '[services...]',
      '[LOCAL_PORT:]SERVICE or [LOCAL_PORT:]ADDRESS:PORT (default: the first TCP service, on a free port)',
      'service',
    ),
  },
  notes: ["Connections reach the VIP from the lab's client, also with a remote engine. Press Ctrl-C to stop."],
  examples: [
    'lab port-forward fnat-keepalived',
    'lab port-forward fnat-keepalived 8080:web',
    'lab port-forward haproxy-keepalived 8080:10.60.0.100:80',
  ],
  async run({ lab: name = readLabName(), services: specs }) {
    return withSession({}, async (session) => {
      const { engine, signal } = session;
      const running = await requireRunningLab(engine, name);
      const executor = new LabExecutor(engine, running, signal);
      const lab = await discoverServices(executor);
      const [first = ''] = listForwardTargets(lab);
      const targets = (specs.length > 0 ? specs : [first]).map((spec) => parseForwardTarget(lab, spec));
      const servers: Server[] = [];
      const relays = new Map<Socket, Promise<unknown>>();
      try {
        for (const target of targets) {
          const server = await listen(target.localPort, (socket) => {
            const done = relay(session, name, target.name, socket).finally(() => relays.delete(socket));
            relays.set(socket, done);
          });
          servers.push(server);
          const { port } = server.address() as AddressInfo;
          print(`forwarding ${target.scheme}://${LOOPBACK}:${port} to ${target.name} through ${target.client}`);
        }
        await engine.waitForExit(running.fabric.id, signal);
        throw environmentError(
          'taken-down',
          `${name} was taken down while it was being forwarded to`,
          'try again; use a unique `--name` to avoid conflicts with other runs',
        );
      } finally {
        for (const server of servers) server.close();
        for (const socket of relays.keys()) socket.destroy();
        await Promise.race([Promise.all(relays.values()), delay(STOP_TIMEOUT_MS, undefined, { ref: false })]);
      }
    });
  },
});

const LOOPBACK = '127.0.0.1';
/** How long the relays in the client get to exit. */
const STOP_TIMEOUT_MS = 2000;

/** @throws Failure if the port is in use or privileged. */
async function listen(port: number, onConnection: (socket: Socket) => void): Promise<Server> {
  const server = createServer({ allowHalfOpen: true, noDelay: true }, onConnection).listen(port, LOOPBACK);
  await once(server, 'listening').catch((error: NodeJS.ErrnoException) => {
    throw commandError(
      `cannot listen on local port ${port}: ${error.code ?? error.message}`,
      'choose another port, or omit it to get a free one',
    );
  });
  return server;
}

/** Relays one connection. If that fails, reports why and resets it. */
async function relay({ engine, note }: CommandSession, lab: string, name: string, socket: Socket) {
  socket.on('error', () => undefined); // the local client is gone, which `close` handles
  try {
    // An edit may have moved the service or recreated the client since the last connection.
    const running = await requireRunningLab(engine, lab);
    const target = parseForwardTarget(running.lab, `0:${name}`);
    const { id } = await requireNodeContainer(running, target.client);
    const command = ['nodectl', 'exec', '--', ...scriptCommand('forward', target.address, String(target.port))];
    const child = await startSignalableExec(engine, id, command, { tty: false, term: 'dumb' });
    const { stdin, stdout, stderr, exit } = child;
    const disconnect = () => {
      if (!stdout.readableEnded) void child.signal('SIGTERM');
      stdout.resume();
    };
    socket.once('close', disconnect).pipe(stdin.on('error', () => undefined));
    stdout.pipe(socket, { end: false });
    if (socket.destroyed) disconnect();
    const [code, message] = await Promise.all([exit, text(stderr), once(stdout, 'end')]);
    if (code !== 0) throw new Error(message.trim().split(': ').at(-1));
    socket.end().resume().unref();
  } catch (error) {
    if (socket.destroyed) return;
    note(`connection to ${name} failed: ${(error as Error).message}`);
    socket.resetAndDestroy();
  }
}
