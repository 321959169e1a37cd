import type { ProxyProgram } from '../program.ts';
import { NGINX_BUILDS } from './builds.ts';
import { isNginxConfig } from './read.ts';

export const nginx: ProxyProgram = {
  name: 'nginx',
  role: 'proxy',
  fileName: 'nginx.conf',
  recognizes: isNginxConfig,
  builds: NGINX_BUILDS,
};
