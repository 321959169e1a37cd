import { type AppDefinition, buildBuiltInServerConfig } from './app.ts';

const PROGRAM = 'answer';
/** Maximum number of ports on one node (images/node/src/udp-server/udp-server.c). */
const MAX_PORTS = 64;

/** A built-in UDP server that responds with the same information as the HTTP app. */
export const echoApp: AppDefinition & { readonly program: string } = {
  transports: ['udp'],
  word: 'udp',
  program: PROGRAM,
  part: (node, ports) =>
    buildBuiltInServerConfig(echoApp, ['answer', node.name, ...ports.map(({ port }) => String(port))], ports),
  bounds: [{ most: MAX_PORTS, words: ['udp'], called: 'UDP' }],
  asked: { ask: ['-u'], probe: 'udp' },
  namesServer: true,
  cutShort: false,
  // UDP has no connections to keep open.
  held: () => 0,
};
