import type { AppClientOptions, AppDefinition } from './app.ts';

/** Probe modes for servers that may not have the URL paths of the built-in ones. */
const ANY: Readonly<Partial<Record<AppClientOptions['probe'], AppClientOptions['probe']>>> = {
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
export function foreign(ours: AppDefinition): AppDefinition {
  const { show: _show, big: _big, hold: _hold, ...app } = ours;
  const probe = ANY[app.asked.probe];
  const asked = probe ? { ask: [...app.asked.ask, '-a'], probe } : app.asked;
  return { ...app, by: ours.by ?? ours, asked, namesServer: app.oneWay === true, cutShort: true, held: () => 0 };
}
