// Builds the lab that starts with the old version, installs the new one node by node, and rolls it back.

import { listRolloutOrder, withSharedStandIns } from '../../cluster/versions.ts';
import {
  getRequestLabel,
  isServed,
  type RolloutService,
  type Snapshot,
  type Version,
  type Versions,
} from '../../core/model/change.ts';
import { withoutFindings } from '../../core/model/findings.ts';
import { type InventedPart, isInventedNode } from '../../core/model/invented-parts.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getNode, listServices } from '../../core/model/lookup.ts';
import { isVirtualService, type Service } from '../../core/model/service.ts';
import { isServiceContract } from '../../core/model/service-classes.ts';
import { type ChangeStep, KEEPALIVED } from '../../core/model/step.ts';
import { memoize } from '../../core/util/memoize.ts';
import { describeNodeEdit, planRolloutEdit } from '../../deploy/edit/plan-edit.ts';
import { planDegradedSteps } from './degraded.ts';
import type { ChangedLine } from './lines.ts';
import type { VersionRun } from './runs.ts';
import { createFailoverStep, getStepKey } from './scenarios.ts';

/** Lists the stages of a rollout. There are none if every node is the same in both versions. */
export const planRolloutSteps = memoize((versions: Versions<Lab>): readonly ChangeStep[] => {
  const labs = withSharedStandIns(versions);
  const directors = listRolloutOrder(labs.old);
  const others = labs.old.nodes.map(({ name }) => name).filter((name) => !directors.includes(name));
  const nodes = [...others.filter((name) => !isInventedNode(labs.old, name)), ...directors];
  const install = (version: Version, some: readonly string[]) =>
    some.map((node) => planInstallStep(labs, version, node)).filter((step) => step !== undefined);
  const compare = (version: Version): ChangeStep => ({ kind: 'change', stage: 'compare', version });
  const earlier = install('new', nodes.slice(0, -1));
  const master = install('new', nodes.slice(-1));
  if (earlier.length + master.length === 0) return [];

  const fault = createFailoverStep(labs.old)?.faults[0];
  const hasNewBackup = earlier.some(({ node }) => directors.includes(node));
  const failover: ChangeStep[] = fault && hasNewBackup ? [{ kind: 'change', stage: 'failover', fault }] : [];
  return [
    ...earlier,
    ...(master.length > 0 ? [...failover, ...master, compare('new')] : [compare('new'), ...failover]),
    ...install('old', nodes.toReversed()),
    compare('old'),
  ];
});

/** Returns why a blank node cannot get the new version while it runs, if one cannot. Nothing says how its owner would apply that. */
export function explainUnrehearsedEdit(versions: Versions<Lab>): string | undefined {
  const labs = withSharedStandIns(versions);
  const blankNodes = [...labs.old.nodes, ...labs.new.nodes].filter(({ isBlank }) => isBlank);
  const edits = blankNodes.map(({ name }) => planRolloutEdit(labs.old, labs.new, name));
  const edit = edits.find((one) => one?.action === 'recreate');
  return edit?.action === 'recreate' ? `a reload cannot update ${edit.node}, because ${edit.cause}` : undefined;
}

/** Returns undefined if the node is the same in both versions. */
function planInstallStep(labs: Versions<Lab>, version: Version, node: string) {
  const edit = planRolloutEdit(labs[version === 'new' ? 'old' : 'new'], labs[version], node);
  if (!edit) return undefined;
  const text = edit.action === 'recreate' ? `${node}: reboot, because ${edit.cause}` : describeNodeEdit(edit);
  // The lab loads ipvsadm rules through a keepalived.conf of its own.
  const { keepalived, isBlank } = getNode(labs.new, node);
  const hasRules = labs.new.hasDerivedScenario && !keepalived && !isBlank && labs.new.vrrp.length === 0;
  const method = hasRules ? text.replace(`reload ${KEEPALIVED}`, 'edit the table') : text;
  return { kind: 'change', stage: 'install', version, node, method } as const;
}

/**
 * Returns the BGP domains of a version with the slower timers of both. A session uses the shorter hold time of its two ends
 * (RFC 4271 §4.2), so a router with these follows the directors of either version.
 */
function withSlowerTimers(lab: Lab, { old, new: current }: Versions<Lab>): Lab {
  const all = [...(old.bgp ?? []), ...(current.bgp ?? [])];
  const bgp = lab.bgp?.map((domain) => {
    const hasOwnFiles = domain.members.every((name) => getNode(lab, name).routing);
    if (!hasOwnFiles || !domain.routers.every((name) => isInventedNode(lab, name))) return domain;
    const same = all.filter(({ name }) => name === domain.name);
    const holdTimeMs = Math.max(...same.map((one) => one.holdTimeMs));
    return { ...domain, holdTimeMs, keepaliveMs: Math.max(...same.map((one) => one.keepaliveMs)) };
  });
  return bgp ? { ...lab, bgp } : lab;
}

/** Lists the lab's own routers that the new version needs with other settings. No stage changes them. */
function listOutdatedRouters(labs: Versions<Lab>): readonly InventedPart[] {
  const [old, current] = [withSlowerTimers(labs.old, labs), withSlowerTimers(labs.new, labs)];
  const routers = old.nodes.filter(({ name, kind }) => kind === 'switch' && isInventedNode(old, name));
  return routers
    .filter(({ name }) => planRolloutEdit(old, current, name))
    .map(({ name }) => ({
      kind: 'node',
      node: name,
      description: `the lab's router ${name}, whose settings suit only the old version`,
      remedy: 'your router must change too, so name its file on a switch of a lab file',
      mayFail: 'cluster',
    }));
}

/** Without a failover to go by, the service must survive. */
function findSurvivor(label: string, runs: readonly VersionRun[]): RolloutService['survives'] {
  const outages = runs.flatMap(({ lab, results }) => {
    const step = createFailoverStep(lab);
    const key = step && getStepKey(lab, step);
    return results.filter((r) => r.stepKey === key && !r.isHealed && r.service === label);
  });
  if (outages.some(({ id, verdict }) => verdict === 'failed' || id === 'fault.unreachable')) return 'nothing';
  const failovers = outages.filter(({ id }) => id === 'failover.outage');
  const keepConnections = failovers.every(({ metrics = {} }) => metrics['flowsSurvived'] && !metrics['flowsBroken']);
  return failovers.length > 0 && keepConnections ? 'connections' : 'service';
}

/** @param httpPorts The ports on which a proxy reads HTTP. */
export function buildRolloutLab(
  versions: Versions<Lab>,
  runs: Versions<VersionRun>,
  snapshots: Versions<Snapshot>,
  httpPorts: readonly number[],
  lines: readonly ChangedLine[] = [],
): Lab {
  const labs = withSharedStandIns(versions);
  const { requests = [], vips = [], affected = [] } = runs.old.lab.change ?? {};
  const both = [runs.old, runs.new];
  const contractResults = both.flatMap(({ results }) => results).filter((r) => isServiceContract(r.definition));
  const failures = contractResults.filter(({ id, verdict }) => id === 'service.responds' && verdict === 'failed');
  const services = listServices(labs.old).flatMap((service): RolloutService | [] => {
    const label = getRequestLabel(service);
    const responses = [snapshots.old, snapshots.new].map((snapshot) => snapshot.responses[label]);
    const isBroken = failures.some(({ subject, unpassedServices = [subject] }) => unpassedServices.includes(label));
    if (!responses.every(isServed) || isBroken) return [];
    return {
      name: service.name,
      statuses: responses.flatMap((response) => response?.status ?? []),
      mayCloseConnections: !isVirtualService(service) && httpPorts.includes(service.port),
      survives: findSurvivor(label, both),
    };
  });
  services.sort((a, b) => Number(affected.includes(b.name)) - Number(affected.includes(a.name)));
  const acceptAnyPage = <S extends Service>(service: S): S => ({ ...service, response: {} });
  const { sourceMap: _, caveats: __, blackBoxServices, ...lab } = withoutFindings(withSlowerTimers(labs.old, labs));
  // The comparison has chosen the changed services that are tested in full.
  const { representatives } = runs.old.lab;
  const serviceNames = services.map(({ name }) => name);
  return {
    ...lab,
    ...(representatives && { representatives }),
    services: lab.services.map(acceptAnyPage),
    ...(blackBoxServices && { blackBoxServices: blackBoxServices.map(acceptAnyPage) }),
    inventedParts: [...listOutdatedRouters(labs), ...(lab.inventedParts ?? [])],
    scenario: [...planRolloutSteps(versions), ...planDegradedSteps(labs, lines, serviceNames)],
    change: { requests, vips, affected, labs, rollout: { services, snapshots } },
  };
}
