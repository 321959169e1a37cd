import { usesProgram } from '../builds.ts';
import type { ProgramBuilds } from '../program.ts';

export const HAPROXY_BUILDS: ProgramBuilds = {
  name: 'haproxy',
  title: 'HAProxy',
  nodes: 'nodes that run it',
  versions: { '2.2': 'bullseye', '2.6': 'bookworm', '3.0': 'trixie', '3.2': 'forky', '3.4': 'experimental' },
  bundled: '3.0',
  files: ['/usr/sbin/haproxy'],
  runsOn: (_, node) => usesProgram(node, 'haproxy'),
};
