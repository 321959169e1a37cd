import { basename } from 'node:path';
import type { Fault } from '../../core/model/fault.ts';
import type { Lab } from '../../core/model/lab.ts';
import { collectLabSecrets } from '../../core/model/lab-secrets.ts';
import type { UserFile } from '../../core/model/node.ts';
import { mapStrings } from '../../core/text/escape.ts';

/** The file in a report folder that holds the tested lab. */
export const SAVED_LAB_FILE = 'lab.json';

/**
 * Prepares a lab for a report by removing the contents of custom files, the paths of the lab file and custom builds,
 * and passwords.
 */
export function redactLab(lab: Lab): Lab {
  const withoutContent = ({ path, mode }: UserFile): UserFile => ({ path, base64: '', mode });
  const redactFault = (fault: Fault): Fault =>
    fault.configFile ? { ...fault, configFile: withoutContent(fault.configFile) } : fault;
  const { builds: _, from: __, origin: ___, ...rest } = lab;
  const stripped: Lab = {
    ...rest,
    nodes: lab.nodes.map(({ setup, keepalived, builds: _, ...node }) => ({
      ...node,
      ...(setup ? { setup: withoutContent(setup) } : {}),
      ...(keepalived ? { keepalived: withoutContent(keepalived) } : {}),
      files: Object.fromEntries(Object.entries(node.files).map(([path, file]) => [path, withoutContent(file)])),
    })),
    vrrp: lab.vrrp.map(({ password: _, ...instance }) => instance),
    scenario: lab.scenario.map((step) => {
      if (step.kind !== 'fault') return step;
      const {
        faults: [first, ...others],
        interruption,
        upgrade,
      } = step;
      return {
        ...step,
        faults: [redactFault(first), ...others.map(redactFault)],
        ...(interruption && { interruption: { ...interruption, fault: redactFault(interruption.fault) } }),
        ...(upgrade && { upgrade: basename(upgrade) }),
      };
    }),
  };
  return mapStrings(stripped, collectLabSecrets(lab).redact);
}
