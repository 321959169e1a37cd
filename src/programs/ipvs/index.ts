import type { DirectorProgram } from '../program.ts';
import { containsIpvsadmRules, needsTrace } from './read-rules.ts';
import { buildTraceCommand, parseTrace, TRACES } from './trace.ts';

export const ipvs: DirectorProgram = {
  name: 'ipvsadm',
  role: 'director',
  fileName: 'ipvsadm rules',
  recognizes: containsIpvsadmRules,
  trace: {
    isNeeded: needsTrace,
    buildCommand: buildTraceCommand,
    save: (text, args, output) => TRACES.write([text, ...args], parseTrace(output)),
  },
};
