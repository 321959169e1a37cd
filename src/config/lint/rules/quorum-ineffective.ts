import { findLastStatement, findStatements, readStringArg } from '../../keepalived/statements.ts';
import type { ConfigStatement } from '../../keepalived/syntax-tree.ts';
import { type LintFinding, type LintRule, locateKey } from '../rule.ts';
import { getUpstreamConfigs, hasGeneratedConfig, reportAt } from '../upstream-keepalived.ts';

const KEEPS_SERVING = 'without a sorry server or a quorum_down command, real servers keep serving below the quorum';

function findIneffectiveQuorum({ block = [] }: ConfigStatement): readonly LintFinding[] {
  const statement = findLastStatement(block, 'quorum');
  const quorum = Number(statement?.tokens[1]);
  if (!statement || !(quorum > 1)) return [];
  if (!findLastStatement(block, 'sorry_server', 'quorum_down')) return [reportAt(statement, KEEPS_SERVING)];
  const totalWeight = findStatements(block, 'real_server')
    .map((server) => Number(readStringArg(server.block ?? [], 'weight') ?? readStringArg(block, 'weight') ?? 1))
    .reduce((sum, weight) => sum + weight, 0);
  return quorum > totalWeight
    ? [reportAt(statement, `keepalived lowers quorum ${quorum} to ${totalWeight}, the weight of all real servers`)]
    : [];
}

export const quorumIneffectiveRule: LintRule = {
  id: 'quorum-ineffective',
  title: 'a quorum that does not stop the service',
  reason:
    'When quorum is lost, keepalived removes the remaining real servers only to replace them with a sorry server (update_quorum_state in ipwrapper.c). Without one they keep serving. A quorum above the total weight is lowered to that weight (validate_check_config in check_data.c).',
  fix: 'Add a sorry server, or a quorum_down command that withdraws the VIP. Keep the quorum at or below the total weight.',
  find: (subject) => [
    ...(hasGeneratedConfig(subject) ? subject.lab.services : [])
      .filter(({ quorum, sorry }) => quorum && quorum.weight > 1 && quorum.down === undefined && !sorry)
      .map(({ name }) => ({ location: locateKey('services', name, 'quorum'), message: KEEPS_SERVING })),
    ...getUpstreamConfigs(subject).flatMap(({ tree }) =>
      findStatements(tree, 'virtual_server').flatMap(findIneffectiveQuorum),
    ),
  ],
};
