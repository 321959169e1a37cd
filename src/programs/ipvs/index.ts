import type { DirectorProgram } from '../program.ts';
import { containsIpvsadmRules } from './read-rules.ts';

export const ipvs: DirectorProgram = {
  name: 'ipvsadm',
  role: 'director',
  fileName: 'ipvsadm rules',
  recognizes: containsIpvsadmRules,
};
