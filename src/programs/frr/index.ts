import type { RoutingProgram } from '../program.ts';
import { FRR_BUILDS } from './builds.ts';

export const frr: RoutingProgram = {
  name: 'frr',
  title: 'FRR',
  role: 'router',
  fileName: 'frr.conf',
  recognizes: (text) => /^(frr (version|defaults)|router (bgp|ospf))\b/m.test(text),
  builds: FRR_BUILDS,
};
