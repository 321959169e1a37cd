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
  reload: { process: 'zebra', command: ['/usr/lib/frr/frr-reload.py', '--reload', '--stdout', FRR_CONF] },
  inspectCommand: ['vtysh', '-c', 'show bgp summary', '-c', 'show ip ospf neighbor'],
  read: readFrrHints,
  findMultipathLimit(text, pathCount, systemCount) {
    const [, statement, limit] = /^[ \t]*(maximum-paths (?:ibgp )?(\d+))/m.exec(text) ?? [];
    if (Number(limit) < pathCount) return `has "${statement}"`;
    return systemCount > 1 && !/^[ \t]*bgp bestpath as-path multipath-relax/m.test(text)
      ? 'lacks "bgp bestpath as-path multipath-relax", which directors with different AS numbers need'
      : undefined;
  },
  configure: (lab, node) => buildFrrConfig(lab, node, 'addresses'),
  builds: FRR_BUILDS,
};
