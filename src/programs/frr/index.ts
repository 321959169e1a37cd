import type { RoutingProgram } from '../program.ts';
import { FRR_BUILDS } from './builds.ts';
import { FRR, FRR_CONF } from './domain.ts';
import { buildFrrConfig } from './frr-conf.ts';
import { readFrrHints } from './hints.ts';

export const frr: RoutingProgram = {
  name: FRR,
  title: 'FRR',
  role: 'router',
  fileName: 'frr.conf',
  recognizes: (text) => /^(frr (version|defaults)|router (bgp|ospf6?))\b/m.test(text),
  path: FRR_CONF,
  inspectCommand: ['vtysh', '-c', 'show bgp summary', '-c', 'show ip ospf neighbor'],
  read: readFrrHints,
  configure: (lab, node) => buildFrrConfig(lab, node, 'addresses'),
  builds: FRR_BUILDS,
};
