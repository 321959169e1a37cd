import { basename, isAbsolute } from 'node:path';
import { LABEL } from '../../core/model/docker-labels.ts';
import type { KernelName } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { KEEPALIVED } from '../../core/model/step.ts';
import { formatList } from '../../core/text/format.ts';
import { probeKernel } from '../../deploy/kernels/choose-kernels.ts';
import { LabExecutor } from '../../deploy/lab-executor.ts';
import type { RunningLab } from '../../deploy/lab-state.ts';
import { kernels as kinds } from '../../nodes/kernels/index.ts';
import { resolveBuild } from '../../programs/builds.ts';
import { DEFAULT_DRIVER, drivers } from '../../programs/drivers/index.ts';
import { PROGRAM_BUILDS } from '../../programs/index.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { UPGRADE_CHECK_ID } from '../checks/configuration/configuration.ts';
import type { Report } from '../results/history.ts';

const DRIVER_INFO_TIMEOUT_MS = 3000;

/** Describes the test environment: the engine, each node's kernel, and the software of each node. */
export async function describeEnvironment(
  engine: Engine,
  lab: Lab,
  kernels: ReadonlyMap<string, KernelName>,
  running: RunningLab | undefined,
  { results }: Pick<Report, 'results'>,
): Promise<Pick<Report, 'engine' | 'nodes' | 'software'>> {
  const info = await engine.info();
  const versions = new Map<KernelName, string>();
  for (const name of new Set(kernels.values())) {
    const probeVersion = async () =>
      (await probeKernel(engine, name, drivers[DEFAULT_DRIVER], { builds: lab.builds })).version;
    versions.set(name, await kinds[name].version(info.kernel, probeVersion));
  }
  const listSoftware = (node: LabNode) =>
    applyBuilds(running?.nodes.get(node.name)?.labels[LABEL.software]?.split('\n') ?? [], lab, node);
  const addUpgrades = (node: string, line: string) => {
    const upgrades = results.filter((r) => r.id === UPGRADE_CHECK_ID && r.subject === node && r.verdict === 'passed');
    return [line, ...(line.startsWith(`${KEEPALIVED} `) ? upgrades.map((r) => `upgraded ${r.actual}`) : [])].join(', ');
  };
  const descriptions = running && (await describeDrivers(engine, running));
  return {
    engine: { version: info.version, apiVersion: info.apiVersion, kernel: info.kernel, address: info.address },
    nodes: lab.nodes.map((n) => {
      const kernel = kernels.get(n.name);
      const driver = descriptions?.get(n.name);
      return {
        name: n.name,
        kind: n.kind,
        kernel: kernel ?? 'none',
        kernelVersion: (kernel && versions.get(kernel)) ?? '',
        ...(driver !== undefined && { driver }),
        software: listSoftware(n).map((line) => addUpgrades(n.name, line)),
      };
    }),
    software: [...new Set(lab.nodes.flatMap(listSoftware))],
  };
}

/**
 * Corrects the `NAME VERSION` lines of a node's image, which know nothing of the user's builds. A program that the lab
 * replaces is omitted where it does not run, so that the report does not list the bundled version too.
 */
export function applyBuilds(lines: readonly string[], lab: Lab, node: LabNode): readonly string[] {
  return lines.flatMap((line) => {
    const builds = PROGRAM_BUILDS.find(({ name }) => line.startsWith(`${name} `));
    if (!builds) return line;
    const build = resolveBuild(builds, lab, node);
    if (build) return isAbsolute(build.value) ? `${builds.name} ${basename(build.value)}` : line;
    return builds.runsOn(lab, node) || !lab.nodes.some((other) => resolveBuild(builds, lab, other)) ? line : [];
  });
}

/** Describes the load balancer on each director that responds. */
async function describeDrivers(engine: Engine, running: RunningLab) {
  const executor = new LabExecutor(engine, running, engine.clock.createTimeoutSignal(DRIVER_INFO_TIMEOUT_MS));
  const isPort = (condition: string) => /^(tcp|udp):/.test(condition);
  const describe = async (d: LabNode) => {
    // Without virtual services, the director's own programs balance the load.
    const proxies = running.lab.services[0] ? [] : (d.programs ?? []).filter(({ ready }) => ready.some(isPort));
    if (proxies[0] && !running.lab.snat[0]) return formatList(proxies.map(({ name }) => name));
    const admin = executor.getAdmin(d.name);
    return admin.describe().catch(() => undefined); // it exited or hung, which the check results already show
  };
  return new Map(await Promise.all(getDirectors(running.lab).map(async (d) => [d.name, await describe(d)] as const)));
}
