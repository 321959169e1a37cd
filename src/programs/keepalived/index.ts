import type { DirectorProgram } from '../program.ts';

export const keepalived: DirectorProgram = {
  name: 'keepalived',
  role: 'director',
  fileName: 'keepalived.conf',
  recognizes: (text) => /^[^#!\n]*\b(vrrp_instance|virtual_server|global_defs)\b/m.test(text),
};
