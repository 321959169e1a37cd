import { getRoutingDomains } from '../../../core/model/lookup.ts';
import type { ServerState } from '../../../core/model/proxy.ts';
import { listNextHops, listStandbys } from '../../../core/model/routing-protocols.ts';
import type { Fault } from '../../../core/model/step.ts';
import { formatEndpoint } from '../../../core/net/cidr.ts';
import { getProgramTitle, getProxyProgram } from '../../../programs/index.ts';
import { createProxyReloadActions } from '../../actions/proxies.ts';
import { formatFirstItems } from '../../analysis/requests.ts';
import { isBackup, type Phase } from '../../prediction/phases.ts';
import type { Recording } from '../../recording/recording.ts';
import type { Evaluation, Stage } from '../check.ts';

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

/** Returns the master or next hop of a VIP for which every node that gets the file is a backup. */
function findActiveDirector({ lab, step }: Phase): string | undefined {
  const nodes = step.faults.flatMap(({ node, configFile }) => (configFile ? node : []));
  const vrrp = lab.vrrp.find((instance) => nodes.every((node) => isBackup(instance, node)));
  const domain = getRoutingDomains(lab).find((one) => nodes.every((node) => listStandbys(one).includes(node)));
  return vrrp?.members[0]?.node ?? (domain && listNextHops(domain)[0]);
}

/** Checks that a proxy has applied the file with which a fault reloads it. The stages surround the reload. */
export function planProxyReload(phase: Phase, path: string): Record<'before' | 'after', readonly Stage[]> {
  const { fault } = phase;
  const { node, program = '' } = fault;
  const { errorPattern } = getProxyProgram(program);
  const title = getProgramTitle(program);
  const { listOld, read } = createProxyReloadActions(fault);
  const evaluate = (recording: Recording): Evaluation => {
    const { errors, pids, states } = recording.result(read).value;
    const rejection = `${title} rejects it: ${formatFirstItems(errors, 3)}`;
    if (errors.some((error) => MISSING_INPUT.test(error)))
      return { verdict: 'inconclusive', actual: `${rejection}; if that is no typo, add \`files\` or \`hostnames\`` };
    if (errors[0]) return { verdict: 'failed', actual: rejection };
    const old = recording.result(listOld);
    if (pids.every((pid) => old.value.includes(pid))) {
      const lines = recording.logs(node, old.startUs).map(({ text }) => text.replace(`${program}: `, ''));
      const reason = lines.find((line) => errorPattern.test(line)) ?? 'see its error log';
      return { verdict: 'failed', actual: `the file is valid, but ${title} started no new worker: ${reason}` };
    }
    const stale = findStaleServers(fault, states);
    if (stale[0])
      return { verdict: 'failed', actual: `${formatFirstItems(stale, 3)}; a saved server state overrides the file` };
    const active = findActiveDirector(phase);
    if (active) {
      const actual = `${node} is a backup of ${active}, so no request uses the file; add kill:${active} before the reload in \`inject\``;
      return { verdict: 'inconclusive', actual };
    }
    const untested = [
      `listeners and routes that only ${path} has`,
      `whether your servers pass the health checks of ${path}: the lab's servers answer whatever it asks for`,
    ];
    return { verdict: 'passed', actual: 'applied', untested };
  };
  const expected = `${title} accepts ${path}, and has its servers`;
  const check = { id: 'fault.applied', subject: node, expected, evaluate };
  return { before: [{ actions: [listOld] }], after: [{ actions: [read], checks: [check] }] };
}
