import { EMPTY_NODE_CONFIG } from '../base/node-config.ts';
import type { AppDefinition } from './app.ts';

/** Any user-supplied server that sends a banner on connect. Clients only read the banner. */
export const bannerApp: AppDefinition = {
  transports: ['tcp'],
  portKind: 'banner',
  buildConfig: () => EMPTY_NODE_CONFIG,
  portLimits: [],
  client: { requestArgs: ['-l'], probeMode: 'raw' },
  identifiesServer: false,
  clientClosesEarly: true,
  countPersistentFlows: () => 0,
};

/** Any user-supplied server that replies to a message. */
export const rawApp: AppDefinition = {
  ...bannerApp,
  transports: ['tcp', 'udp'],
  client: { requestArgs: [], probeMode: 'raw' },
};

export const rawOverUdpApp: AppDefinition = {
  ...rawApp,
  sharedServer: rawApp,
  client: { requestArgs: ['-u'], probeMode: 'udp' },
};

/** Any user-supplied TCP server. Clients only connect. */
export const connectApp: AppDefinition = { ...bannerApp, client: { requestArgs: ['-c'], probeMode: 'connect' } };
