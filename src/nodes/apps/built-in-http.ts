import { type AppClientOptions, type AppDefinition, buildBuiltInServerConfig, type PortKind } from './app.ts';
import { httpApp } from './http.ts';

/** The server scans all its ports for every request (images/node/src/toa/toa.c). */
const MAX_PORTS = 64;

type BuiltInHttpApp = AppDefinition & { readonly program: string };

/**
 * Defines an app served by the built-in HTTP server (images/node/src/toa/toa.c). `label` names its ports in messages,
 * and `probeMode` selects the kind of long-lived connection. New connections use plain HTTP.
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
