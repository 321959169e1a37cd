import type { ProxyProgram } from '../program.ts';
import { isNginxConfig } from './read.ts';

export const nginx: ProxyProgram = {
  name: 'nginx',
  role: 'proxy',
  fileName: 'nginx.conf',
  recognizes: isNginxConfig,
};
