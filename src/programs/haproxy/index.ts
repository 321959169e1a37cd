import type { ProxyProgram } from '../program.ts';
import { HAPROXY_BUILDS } from './builds.ts';
import { isHaproxyConfig } from './read.ts';

export const haproxy: ProxyProgram = {
  name: 'haproxy',
  title: 'HAProxy',
  role: 'proxy',
  fileName: 'haproxy.cfg',
  recognizes: isHaproxyConfig,
  builds: HAPROXY_BUILDS,
};
