import { usesProgram } from '../builds.ts';
import type { ProgramBuilds } from '../program.ts';

/** The module that the node image has, because nginx-light depends on it. */
const BUNDLED_MODULE = 'libnginx-mod-http-echo';

export const NGINX_BUILDS: ProgramBuilds = {
  name: 'nginx',
  title: 'nginx',
  nodes: 'nodes that run your nginx',
  versions: { '1.18': 'bullseye', '1.22': 'bookworm', '1.26': 'trixie', '1.30': 'forky' },
  bundled: '1.26',
  files: ['/usr/sbin/nginx', '/usr/lib/nginx/modules/*.so'],
  runsOn: (_, node) => usesProgram(node, 'nginx'),
  // nginx loads only modules of its exact version. nginx-full and nginx-extras depend on modules.
  listModulePackages: ({ packages = [] }) => [
    ...new Set([BUNDLED_MODULE, ...packages.filter((name) => /^(libnginx-mod-|nginx-(full|extras)$)/.test(name))]),
  ],
};
