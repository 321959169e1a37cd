import type { AppClientOptions, AppDefinition } from './app.ts';

/** Probe modes for servers that may not have the URL paths of the built-in ones. */
const LENIENT_PROBE_MODES: Readonly<Partial<Record<AppClientOptions['probeMode'], AppClientOptions['probeMode']>>> = {
  http: 'any-http',
  https: 'any-https',
  websocket: 'any-http',
  download: 'any-http',
};

/**
 * Adapts an app for user-supplied servers. They do not identify themselves, any HTTP response counts as a success, and
 * clients neither read it all nor keep the connection open. For one-way apps, the capture still identifies the
 * receiver. Built-in real servers of the same service are unchanged.
 */
export function adaptForCustomServer(builtIn: AppDefinition): AppDefinition {
  const { buildDemoCommand: _demo, largeResponseBytes: _large, buildPersistentCommand: _persistent, ...app } = builtIn;
  const probeMode = LENIENT_PROBE_MODES[app.client.probeMode];
  const client = probeMode ? { ...app.client, probeMode } : app.client;
  return {
    ...app,
    sharedServer: builtIn.sharedServer ?? builtIn,
    client,
    identifiesServer: app.oneWay === true,
    clientClosesEarly: true,
    countPersistentFlows: () => 0,
  };
}
