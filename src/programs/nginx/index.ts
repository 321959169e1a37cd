import type { ProxyProgram } from '../program.ts';
import { NGINX_BUILDS } from './builds.ts';
import { isMainFile, readNginxConfig } from './read.ts';

export const nginx: ProxyProgram = {
  name: 'nginx',
  role: 'proxy',
  fileName: 'nginx.conf',
  recognizes: (text) => /^[ \t]*(http|events|stream|server|upstream[ \t]+\S+)\s*\{/m.test(text),
  builds: NGINX_BUILDS,
  isMainFile,
  read: readNginxConfig,
  errorPattern: /\[emerg\]/,
  obsoletePattern: /unknown directive "(ssl|spdy_\w+|limit_zone)"|invalid parameter "spdy"/,
  readyCommand: "pgrep -f '^nginx: worker' > /dev/null",
};
