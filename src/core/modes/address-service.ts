import { MODES } from '../model/keywords.ts';
import { requireDefined } from '../model/lookup.ts';
import type { VirtualService } from '../model/service.ts';
import { modes } from './index.ts';

/** The mode that delivers packets unmodified, which also describes a director that responds itself. */
const PASS_THROUGH_MODE = requireDefined(
  MODES.find((mode) => modes[mode].forwardingPath.target === 'vip' && modes[mode].forwardingPath.outer === 'none'),
  'mode that leaves packets unmodified',
);

/** Creates a pseudo-service for a VRRP address on which the master responds itself. */
export function createAddressService(vip: string, port = 0): VirtualService {
  return {
    name: vip,
    vip,
    port,
    protocol: 'tcp',
    mode: PASS_THROUGH_MODE,
    scheduler: 'rr',
    hashesPort: false,
    realServers: [],
    app: 'http',
    unbalanced: true,
  };
}
