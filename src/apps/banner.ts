import { EMPTY_NODE_CONFIG } from '../nodes/part.ts';
import type { AppDefinition } from './app.ts';

/** Any user-supplied server that sends a banner on connect. Clients only read the banner. */
export const bannerApp: AppDefinition = {
  transports: ['tcp'],
  word: 'banner',
  part: () => EMPTY_NODE_CONFIG,
  bounds: [],
  asked: { ask: ['-l'], probe: 'banner' },
  namesServer: false,
  cutShort: true,
  held: () => 0,
};
