import { nothing } from '../nodes/part.ts';
import type { AppDefinition } from './app.ts';

/** Any user-supplied server that sends a banner on connect. Clients only read the banner. */
export const banner: AppDefinition = {
  transports: ['tcp'],
  word: 'banner',
  part: () => nothing,
  bounds: [],
  asked: { ask: ['-l'], probe: 'banner' },
  namesServer: false,
  cutShort: true,
  held: () => 0,
};
