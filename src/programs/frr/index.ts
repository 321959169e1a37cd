import { addPackages } from '../../nodes/images/images.ts';
import { flattenTree, formatStatement, hasMatch, selectMatches } from '../common/statements.ts';
import type { RoutingProgram } from '../program.ts';
import { FRR_BUILDS } from './builds.ts';
import { FRR_CONFIG_LOG } from './config-log.ts';
import { buildFrrConfig, FRR_RELOAD_PACKAGE } from './frr-conf.ts';
import { FRR_GENERATED_FILES } from './generated-files.ts';
import { readFrrHints } from './hints.ts';
import { isQuaggaFile, listChanges } from './legacy.ts';
import { listModulePackages } from './modules.ts';
import { findLengthError } from './prefix-lists.ts';
import { FRR_RELOADER } from './reloader.ts';
import { FRR_QUERY } from './state.ts';
import { FRR_SYNTAX } from './syntax.ts';

export const frr: RoutingProgram = {
  ...FRR_SYNTAX,
  title: 'FRR',
  role: 'router',
  fileName: 'frr.conf',
  otherPaths: [
    '/etc/quagga/Quagga.conf',
    ...['frr', 'quagga'].flatMap((folder) => ['bgpd', 'ospfd', 'ospf6d'].map((name) => `/etc/${folder}/${name}.conf`)),
  ],
  findPredecessor: (file) => (isQuaggaFile(file) ? 'Quagga' : undefined),
  listChanges,
  recognizes: (text) => /^(frr (version|defaults)|[ \t]*router (bgp|ospf6?))\b/m.test(text),
  addToImage: (parent, { modules = [] }) => addPackages(parent, [FRR_RELOAD_PACKAGE, ...listModulePackages(modules)]),
  configLog: FRR_CONFIG_LOG,
  reloader: FRR_RELOADER,
  inspectCommand: ['vtysh', '-c', 'show bgp summary', '-c', 'show ip ospf neighbor'],
  query: FRR_QUERY,
  read: readFrrHints,
  findMultipathLimit(tree, pathCount, systemCount) {
    const statements = flattenTree(tree);
    const limits = selectMatches(statements, /^maximum-paths (ibgp )?\d+$/);
    const limit = limits.find(({ tokens }) => Number(tokens.at(-1)) < pathCount);
    if (limit) return `has "${formatStatement(limit)}"`;
    return systemCount > 1 && !hasMatch(statements, /^bgp bestpath as-path multipath-relax/)
      ? 'lacks "bgp bestpath as-path multipath-relax", which neighbours with different AS numbers need'
      : undefined;
  },
  findFilterError: findLengthError,
  configure: (lab, node) => buildFrrConfig(lab, node, 'addresses'),
  builds: FRR_BUILDS,
  generatedFiles: FRR_GENERATED_FILES,
};
