/** The warnings for faults of directors and servers that the files do not promise to survive, each with its cured twin. */
import { renderVirtualServer } from '../support/keepalived-configs.ts';
import type { Variant } from '../support/variant.ts';
import { defineWarningPair, replaceInFiles } from '../support/warning-pairs.ts';

export const WARNING_VARIANTS: readonly Variant[] = [
  ...defineWarningPair({
    warning: 'hung-server',
    files: { 'a.conf': renderVirtualServer() },
    step: 'rs1 hangs',
    check: 'fault.impact',
    cure: {
      editFiles: replaceInFiles('TCP_CHECK {', 'HTTP_GET {\n      url {\n        path /\n      }'),
      check: 'fault.outage',
    },
  }),
];
