import type { AppDefinition } from './app.ts';

/**
 * Adapts an app for user-supplied servers. They need not identify themselves or have the pages of the built-in ones. For
 * one-way apps, the capture still identifies the receiver. Built-in real servers of the same service are unchanged.
 */
export function adaptForCustomServer(builtIn: AppDefinition): AppDefinition {
  const {
    buildDemoCommand: _demo,
    largeResponseBytes: _bytes,
    buildLargeCommand: _large,
    buildPersistentCommand: _persistent,
    ...app
  } = builtIn;
  const probeMode = ['websocket', 'download'].includes(app.client.probeMode) ? 'http' : app.client.probeMode;
  return {
    ...app,
    sharedServer: builtIn.sharedServer ?? builtIn,
    client: { ...app.client, probeMode },
    identifiesServer: app.oneWay === true,
    clientClosesEarly: true,
    // The others need a reply that only the built-in server gives.
    countPersistentFlows: ['http', 'https', 'dns-udp'].includes(probeMode) ? app.countPersistentFlows : () => 0,
  };
}
