import { type AppClientOptions, type AppDefinition, buildBuiltInServerConfig, type PortKind } from './app.ts';
import { httpApp } from './http.ts';

/** Maximum number of ports: each is looked at for every request (images/node/src/toa/toa.c). */
const MAX_PORTS = 64;

type BuiltInHttpApp = AppDefinition & { readonly program: string };

/**
 * Returns an app that the lab's own HTTP server answers (images/node/src/toa/toa.c): `called` names its ports, `probe` is how
 * clients hold connections to it. New connections are asked as those of `http`.
 */
export function defineBuiltInHttpApp(
  portKind: PortKind,
  label: string,
  probeMode: AppClientOptions['probeMode'],
): BuiltInHttpApp {
  const app: BuiltInHttpApp = {
    ...httpApp,
    portKind,
    program: portKind,
    buildConfig: (node, ports) =>
      buildBuiltInServerConfig(app, ['toa', node.name, ...ports.map(({ port }) => String(port))], ports),
    portLimits: [{ max: MAX_PORTS, portKinds: [portKind], label }],
    client: { requestArgs: [], probeMode },
  };
  return app;
}
