import { nothing } from '../nodes/part.ts';
import { type App, listening } from './app.ts';

const PROGRAM = 'dnsmasq';

/**
 * A name server in which every name has an address of each family and no other record, because health checks ask for what the
 * real one has; names in .invalid do not exist (RFC 2606). It tells its own name as the text of server.lab, by which clients know
 * who answered (images/node/src/common/dns.h).
 */
const server: Omit<App, 'asked'> = {
  transports: ['udp', 'tcp'],
  word: 'dns',
  scheme: 'dns',
  program: PROGRAM,
  part(node, [first]) {
    const port = first?.port ?? 0;
    const own = [
      ...[`--port=${port}`, '--no-resolv', '--no-hosts'],
      ...['--address=/#/192.0.2.1', '--address=/#/2001:db8::1', '--local=/#/', '--address=/invalid/'],
      `--txt-record=server.lab,${JSON.stringify({ server: node.name })}`,
    ];
    return {
      ...nothing,
      // It changes its group even where it stays root.
      capabilities: ['NET_BIND_SERVICE', 'SETGID'],
      programs: {
        [PROGRAM]: {
          command: ['dnsmasq', '--keep-in-foreground', '--user=root', ...own],
          ready: [listening(server, port)],
          after: [],
        },
      },
    };
  },
  bounds: [{ alone: 'dns', called: 'one name server' }],
  namesServer: true,
  cutShort: false,
  held: () => 0,
};

/**
 * The name server, asked over TCP. dnsmasq starts a process for each connection: on a slow machine a queue that has formed
 * would never end at the usual pace.
 */
export const dns: App = { ...server, asked: { ask: ['-d'], probe: 'dns-tcp' }, pace: 100 };

/** The same name server, asked by datagrams. */
export const dnsOverUdp: App = { ...server, by: dns, asked: { ask: ['-u', '-d'], probe: 'dns-udp' } };
