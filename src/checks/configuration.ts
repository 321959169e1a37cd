import { startWords } from '../drivers/keepalived-words.ts';
import type { Lab } from '../model/lab.ts';
import { directors } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import { namedByLab } from '../plan/own-names.ts';
import type { Testbed } from './bed.ts';
import type { CheckSpec } from './check.ts';

/** Time allowed for keepalived to log its startup warnings once its node is ready. */
const TOLD_MS = 2000;

/**
 * Checks that keepalived loaded custom configurations without warnings. An unknown keyword, a script that is not
 * allowed to run or a missing interface shows up only in the log, yet can break every later check. Generated
 * configurations are not checked.
 */
export function configurationChecks(lab: Lab, subject: string): readonly CheckSpec[] {
  const nodes = directors(lab).filter((d) => d.keepalived !== undefined);
  if (nodes.length === 0) return [];
  let began: number | undefined;
  return [
    {
      id: 'configuration.clean',
      subject,
      promise: `keepalived loads ${nodes.map((n) => `${n.keepalived?.path} on ${n.name}`).join(' and ')} without warnings`,
      within: TOLD_MS,
      every: 250,
      look: (bed) =>
        bed.shared('configurations', async () => {
          began ??= performance.now();
          const said = await Promise.all(nodes.map((n) => wordsOf(bed, n)));
          const complaints = said.flatMap((t) => t.complaints);
          const late = performance.now() - began >= TOLD_MS;
          return {
            ok: complaints.length === 0 && (late || said.every((t) => t.started)),
            seen: complaints.join('; ') || 'no warnings',
            evidence: nodes.map((n) => `keepalived-${n.name}.txt`),
            final: complaints.length > 0 && said.every((t) => t.started),
          };
        }),
    },
  ];
}

/** Returns keepalived's startup warnings, each prefixed with the director's name. */
async function wordsOf(bed: Testbed, node: LabNode): Promise<{ complaints: readonly string[]; started: boolean }> {
  const log = await bed.logOf(node.name, { timestamps: false });
  const { complaints, started } = startWords(namedByLab(node, log));
  bed.evidence.write(`keepalived-${node.name}.txt`, `${complaints.join('\n') || 'no warnings'}\n`);
  return { complaints: complaints.map((words) => `${node.name}: ${words}`), started };
}
