import type { RoutingProgram } from '../program.ts';

export const frr: RoutingProgram = {
  name: 'frr',
  title: 'FRR',
  role: 'router',
  fileName: 'frr.conf',
  recognizes: (text) => /^(frr (version|defaults)|router (bgp|ospf))\b/m.test(text),
};
