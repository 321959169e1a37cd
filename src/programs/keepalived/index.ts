import type { DirectorProgram } from '../program.ts';
import { KEEPALIVED_BUILDS } from './builds.ts';

/** The other programs end an `include` with a semicolon. */
function hasOnlyIncludes(text: string): boolean {
  const lines = text.split('\n').filter((line) => !/^\s*([#!$]|$)/.test(line));
  return lines.length > 0 && lines.every((line) => /^\s*(@\S+\s+)?include[rmwba]?\s+[^;]+$/.test(line));
}

export const keepalived: DirectorProgram = {
  name: 'keepalived',
  role: 'director',
  fileName: 'keepalived.conf',
  recognizes: (text) => /^[^#!\n]*\b(vrrp_instance|virtual_server|global_defs)\b/m.test(text) || hasOnlyIncludes(text),
  builds: KEEPALIVED_BUILDS,
};
