// The statements that FRR has skipped. frrcommon.sh loads frr.conf with vtysh, which reports them and goes on.

import type { LabNode } from '../../core/model/node.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import type { ConfigLog, ConfigWarning } from '../common/log.ts';
import { FRR_BUILDS } from './builds.ts';

/** vtysh_config_from_file in vtysh/vtysh.c: vtysh does not know the statement, or a daemon refuses it. */
const SKIPPED_STATEMENT =
  /^\w+: line (\d+): (?:% (?:Unknown command|Ambiguous command|Command incomplete)\[\d+\]:|Failure to communicate\[\d+\] to \w+, line:)\s+(.*\S)/;

/** Statements that need a module or an option of a daemon, which /etc/frr/daemons sets. */
const OPTIONAL_STATEMENT = /^(rpki|bmp|netns|fpm|router ospf \d|ip ospf \d)\b/;

/** Returns why the owner's machines may accept a statement that the lab's FRR skips. */
function explainDifference(node: LabNode, statement: string): string | undefined {
  if (OPTIONAL_STATEMENT.test(statement)) return 'it needs a module or an option with which the lab does not start FRR';
  if (node.routing?.predecessor) return `${node.routing.predecessor} may accept it`;
  const [, version] = /^frr version (\d+\.\d+)/m.exec(readFileText(node.routing?.file)) ?? [];
  const isOtherVersion = version !== undefined && version !== FRR_BUILDS.bundled;
  return isOtherVersion ? `FRR ${version}, for which the file was written, may accept it` : undefined;
}

function parseWarning(node: LabNode, logLine: string): ConfigWarning | [] {
  const [, line, statement] = SKIPPED_STATEMENT.exec(logLine) ?? [];
  if (statement === undefined) return [];
  const hint = explainDifference(node, statement);
  return { message: `FRR skips line ${line}: ${statement}`, ...(hint && { hint, mayNeedOtherBuild: true }) };
}

/** A node is up only after its daemons have loaded the file, so there is nothing to wait for. */
export const FRR_CONFIG_LOG: ConfigLog = {
  timeoutMs: 0,
  read(node, lines) {
    const warnings = lines.flatMap((line) => parseWarning(node, line));
    // The file is loaded once for each daemon.
    return { warnings: uniqueBy(warnings, ({ message }) => message) };
  },
};
