import type { ServerState } from '../../../core/model/proxy.ts';
import type { Fault } from '../../../core/model/step.ts';
import { formatEndpoint } from '../../../core/net/cidr.ts';
import { userShellCommand } from '../../../core/util/shell.ts';
import { findProxyErrors } from '../../../deploy/faults/program.ts';
import { getProgramTitle, getProxyProgram } from '../../../programs/index.ts';
import { formatFirstItems } from '../../analysis/requests.ts';
import type { Testbed } from '../../collect/testbed.ts';
import { type Evaluation, planCheck, type Stage } from '../check.ts';

/** The lab supplies only the files and names that a proxy needs at its start. */
const MISSING_INPUT = /no such file|could not resolve|host not found|unable to (stat|load)|(failed to|error) open/i;

/** Lists the servers that have another endpoint than in the reloaded file, as after `load-server-state-from-file`. */
function findStaleServers({ servers = [] }: Fault, states: readonly ServerState[]): readonly string[] {
  return states.flatMap(({ backend, name, address, port }) => {
    if (!address || !port) return [];
    const actual = formatEndpoint(address, port);
    const expected = servers
      .filter((server) => server.backend === backend && server.name === name)
      .map((server) => formatEndpoint(server.address ?? address, server.port ?? port));
    return expected[0] && !expected.includes(actual) ? `${backend}/${name} is at ${actual}, not ${expected[0]}` : [];
  });
}

/** Checks that a proxy has applied the file with which a fault has reloaded it. */
export function planProxyReloadCheck(fault: Fault, path: string): Stage {
  const { node, program = '' } = fault;
  const { state } = getProxyProgram(program);
  const title = getProgramTitle(program);
  const run = async (testbed: Testbed) => ({
    errors: await findProxyErrors(testbed, fault),
    states: state?.parse(await testbed.run(node, userShellCommand(state.command))) ?? [],
  });
  const check = { id: 'fault.applied', subject: node, expected: `${title} accepts ${path}, and has its servers` };
  return planCheck({ name: `read ${program} on ${node}`, run }, check, ({ value: { errors, states } }): Evaluation => {
    const rejection = `${title} rejects it: ${formatFirstItems(errors, 3)}`;
    if (errors.some((error) => MISSING_INPUT.test(error)))
      return {
        verdict: 'inconclusive',
        actual: `${rejection}; supply what is missing with \`files\` or \`hostnames\``,
      };
    if (errors[0]) return { verdict: 'failed', actual: rejection };
    const stale = findStaleServers(fault, states);
    if (stale[0])
      return { verdict: 'failed', actual: `${formatFirstItems(stale, 3)}; a saved server state overrides the file` };
    return { verdict: 'passed', actual: 'applied', untested: [`listeners and routes that only ${path} has`] };
  });
}
