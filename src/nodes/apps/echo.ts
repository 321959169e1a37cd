import { type AppDefinition, buildBuiltInServerConfig } from './app.ts';

const ECHO_PROGRAM = 'answer';
/** Maximum number of ports on one node (images/node/src/udp-server/udp-server.c). */
const MAX_PORTS = 64;

/** A built-in UDP server that responds with the same information as the HTTP app. */
export const echoApp: AppDefinition & { readonly program: string } = {
  transports: ['udp'],
  portKind: 'udp',
  program: ECHO_PROGRAM,
  buildConfig: (node, ports) =>
    buildBuiltInServerConfig(echoApp, ['answer', node.name, ...ports.map(({ port }) => String(port))], ports),
  portLimits: [{ max: MAX_PORTS, portKinds: ['udp'], label: 'UDP' }],
  client: { requestArgs: ['-u'], probeMode: 'udp' },
  identifiesServer: true,
  clientClosesEarly: false,
  countPersistentFlows: () => 1,
};
