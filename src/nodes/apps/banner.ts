import { EMPTY_NODE_CONFIG } from '../base/node-config.ts';
import type { AppDefinition } from './app.ts';

/** Any user-supplied server that sends a banner on connect. Clients only read the banner. */
export const bannerApp: AppDefinition = {
  transports: ['tcp'],
  portKind: 'banner',
  buildConfig: () => EMPTY_NODE_CONFIG,
  portLimits: [],
  client: { requestArgs: ['-l'], probeMode: 'banner' },
  identifiesServer: false,
  clientClosesEarly: true,
  countPersistentFlows: () => 0,
};
