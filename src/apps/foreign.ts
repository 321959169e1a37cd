import type { AppClientOptions, AppDefinition } from './app.ts';

/** Probe modes for servers that may not have the URL paths of the built-in ones. */
const LENIENT_PROBE_MODES: Readonly<Partial<Record<AppClientOptions['probe'], AppClientOptions['probe']>>> = {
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
  const { show: _show, big: _big, hold: _hold, ...app } = builtIn;
  const probeMode = LENIENT_PROBE_MODES[app.asked.probe];
  const client = probeMode ? { ask: [...app.asked.ask, '-a'], probe: probeMode } : app.asked;
  return {
    ...app,
    by: builtIn.by ?? builtIn,
    asked: client,
    namesServer: app.oneWay === true,
    cutShort: true,
    held: () => 0,
  };
}
