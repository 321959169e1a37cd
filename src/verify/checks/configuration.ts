import type { Lab } from '../../core/model/lab.ts';
import { getDirectors } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { restoreSourcePaths } from '../../deploy/source-paths.ts';
import { parseKeepalivedStartup } from '../../nodes/keepalived/log.ts';
import type { CheckSpec } from './check.ts';
import type { Testbed } from './testbed.ts';

/** Time allowed for keepalived to log its startup warnings once its node is ready. */
const STARTUP_LOG_TIMEOUT_MS = 2000;

/**
 * Checks that keepalived loaded custom configurations without warnings. An unknown keyword, a script that is not
 * allowed to run or a missing interface shows up only in the log, yet can break every later check. Generated
 * configurations are not checked.
 */
export function buildConfigurationChecks(lab: Lab, subject: string): readonly CheckSpec[] {
  const nodes = getDirectors(lab).filter((d) => d.keepalived !== undefined);
  if (nodes.length === 0) return [];
  let startMs: number | undefined;
  return [
    {
      id: 'configuration.clean',
      subject,
      expected: `keepalived loads ${nodes.map((n) => `${n.keepalived?.path} on ${n.name}`).join(' and ')} without warnings`,
      timeoutMs: STARTUP_LOG_TIMEOUT_MS,
      intervalMs: 250,
      observe: (testbed) =>
        testbed.observeCached('configurations', async () => {
          startMs ??= performance.now();
          const logs = await Promise.all(nodes.map((n) => readStartupWarnings(testbed, n)));
          const warnings = logs.flatMap((t) => t.warnings);
          const timedOut = performance.now() - startMs >= STARTUP_LOG_TIMEOUT_MS;
          return {
            ok: warnings.length === 0 && (timedOut || logs.every((t) => t.started)),
            actual: warnings.join('; ') || 'no warnings',
            evidence: nodes.map((n) => `keepalived-${n.name}.txt`),
            final: warnings.length > 0 && logs.every((t) => t.started),
          };
        }),
    },
  ];
}

/** Returns keepalived's startup warnings, each prefixed with the director's name. */
async function readStartupWarnings(
  testbed: Testbed,
  node: LabNode,
): Promise<{ warnings: readonly string[]; started: boolean }> {
  const log = await testbed.readLog(node.name, { timestamps: false });
  const { warnings, started } = parseKeepalivedStartup(restoreSourcePaths(node, log));
  testbed.evidence.write(`keepalived-${node.name}.txt`, `${warnings.join('\n') || 'no warnings'}\n`);
  return { warnings: warnings.map((warning) => `${node.name}: ${warning}`), started };
}
