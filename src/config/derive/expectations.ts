// What the default scenario expects to see while a fault is active, besides responses.

import { getSilentServerBudget } from '../../cluster/faults/server-effects.ts';
import { NOTIFICATION_LOG } from '../../cluster/stand-ins.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findSubnetLink,
  getDirectors,
  getNode,
  getNodeAddresses,
  getPreferredMasters,
} from '../../core/model/lookup.ts';
import { getSchedulableServers } from '../../core/model/scheduling.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { isAlikeService } from '../../core/model/service-classes.ts';
import type { Expectation, FaultStep } from '../../core/model/step.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { formatEndpoint, isLoopback } from '../../core/net/cidr.ts';
import { quoteArgument } from '../../core/util/shell.ts';
import { matchesLabService } from '../../programs/keepalived/custom-configs.ts';
import { listTakeoverPrograms } from '../import/cluster.ts';
import { MARGIN_MS, maxMasterChangeMs } from '../resolve/step.ts';
import { findMailbox } from './mail.ts';
import { getMaster, type ScenarioContext } from './parts.ts';
import { getStandInPath } from './scripts.ts';

const TIMING = { intervalMs: 50, durationMs: 0 };

export function expectCommand(node: string, command: string, title: string, timeoutMs = 0): Expectation {
  return { kind: 'run', run: { node, command, title, exitCode: 0 }, timeoutMs, ...TIMING };
}

export function expectMaster(vrrp: VrrpInstance, node: string): Expectation {
  const timeoutMs = maxMasterChangeMs(vrrp) + MARGIN_MS;
  return { kind: 'master', nodes: [node], instance: vrrp.name, timeoutMs, ...TIMING };
}

/** Returns whether the same director is master whenever all are healthy. */
export function hasFixedMaster(vrrp: VrrpInstance): boolean {
  return vrrp.preempt && getPreferredMasters(vrrp).length === 1;
}

/** Expects the master of these instances to hand them over while a fault is active. */
export function expectHandover(instances: readonly VrrpInstance[]): Pick<FaultStep, 'during' | 'healed'> {
  const during = instances.flatMap((vrrp) => {
    const [, second, third] = vrrp.members;
    const vip = vrrp.addresses[0]?.address;
    if (second?.priority !== third?.priority || !vip) return second ? expectMaster(vrrp, second.node) : [];
    // Either of two equal backups may take over.
    const master = getMaster(vrrp);
    const timeoutMs = maxMasterChangeMs(vrrp) + MARGIN_MS;
    return expectCommand(master, `[ -z "$(ip address show to ${vip})" ]`, `${master} gives up ${vip}`, timeoutMs);
  });
  return { during, healed: instances.filter(hasFixedMaster).map((vrrp) => expectMaster(vrrp, getMaster(vrrp))) };
}

/** If the directors are routers, expects the first client to reach those that serve a port. */
export function listRoutedRequests(lab: Lab): readonly Expectation[] {
  const [client, ...others] = lab.nodes.filter(({ kind }) => kind === 'client');
  const timeoutMs = 4 * Math.max(0, ...lab.vrrp.map((v) => v.advertIntervalMs)) + 2000;
  const forwarded = others.flatMap((node) => {
    const [address, port] = [getNodeAddresses(node)[0], node.serve[0]?.port];
    if (!client || !address || !port) return [];
    const transit = lab.inventedParts?.find((part) => part.kind === 'transit' && part.target === node.name);
    if (transit?.kind === 'transit') {
      const { ping } = transit;
      if (!ping) return [];
      const title = `${ping.sender} gets a response from ${ping.address}`;
      return expectCommand(ping.sender, `ping -c 1 -W 1 ${ping.address}`, title, timeoutMs);
    }
    const command = `curl -gfsS -m 1 http://${formatEndpoint(address, port)}/`;
    return expectCommand(client.name, command, `${client.name} gets a response from ${address}`, timeoutMs);
  });
  const pings = (lab.inventedParts ?? []).flatMap((part) => {
    if (part.kind !== 'ping') return [];
    const sender = others.find((node) => findSubnetLink(node, part.vip)) ?? client;
    const title = `${part.vip} responds to ping`;
    return sender ? expectCommand(sender.name, `ping -c 1 -W 1 ${part.vip}`, title, timeoutMs) : [];
  });
  return [...forwarded, ...pings];
}

export function tracksSegment({ segment: own, track }: VrrpInstance, segment: string): boolean {
  return own === segment || track.some((item) => 'segment' in item && item.segment === segment);
}

/** Expects real servers to respond for each service whose master keeps its VIP when it loses their segment. */
export function expectStrandedServices(
  lab: Lab,
  instances: readonly VrrpInstance[],
  segments: readonly string[],
): readonly Expectation[] {
  const moves = (vrrp: VrrpInstance) =>
    instances.some(
      (other) =>
        segments.some((segment) => tracksSegment(other, segment)) &&
        (other === vrrp || (vrrp.sync && other.sync === vrrp.sync)),
    );
  const representatives = lab.services.filter(({ name }) => !isAlikeService(lab, name));
  return representatives.flatMap((service): Expectation | [] => {
    const vrrp = instances.find(({ addresses }) => addresses.some(({ address }) => address === service.vip));
    const nodes = [...new Set(getSchedulableServers(service).map(({ node }) => node))];
    const isCutOff = nodes.every((name) => getNode(lab, name).interfaces.every((i) => segments.includes(i.segment)));
    if (!vrrp || moves(vrrp) || !nodes[0] || !isCutOff) return [];
    const timeoutMs = maxMasterChangeMs(vrrp) + MARGIN_MS;
    return { kind: 'responds', service: service.name, by: service.sorry ? nodes : [], timeoutMs, ...TIMING };
  });
}

/** Expects the stand-ins of the notify scripts to have run on the backup that takes over, and its mail. */
export function listNotifications(vrrp: VrrpInstance, { lab, cluster, plans, notes }: ScenarioContext): Expectation[] {
  const members = cluster.sharedInstances.find(({ name }) => name === vrrp.name)?.members ?? [];
  const [master, backup] = vrrp.members.map(({ node }) => members.find(({ director }) => director === node));
  if (!master || !backup || vrrp.members[1]?.priority === vrrp.members[2]?.priority) return [];
  const { director, instance } = backup;
  const [[unmatched], programs] = [listTakeoverPrograms(master), listTakeoverPrograms(backup)];
  if (unmatched && !programs[0])
    notes.warn(
      unmatched.statement.location,
      `the failover of what ${unmatched.path} does: ${director} runs no script when it becomes master`,
    );
  const expectEntry = (text: string, title: string, node = director) =>
    expectCommand(node, `grep -F ${quoteArgument(text)} ${NOTIFICATION_LOG}`, title, 3000);
  const paths = programs
    .flatMap(({ path }) => getStandInPath(path) ?? [])
    .filter((path) => plans.get(director)?.missingScripts.includes(path));
  const sender = cluster.directors.find(({ name }) => name === director);
  const mailbox = instance.sendsMail && sender && findMailbox(lab, sender);
  const runs = [...new Set(paths)].map((path) => expectEntry(path, `${path} has run`));
  if (!mailbox) return runs;
  const subject = `${instance.name} - Entering MASTER state`;
  return [...runs, expectEntry(subject, `${director} sends mail about ${instance.name}`, mailbox.name)];
}

/** Expects the sorry server of a service to respond once all its real servers are down. */
export function expectSorryServer(service: VirtualService, context: ScenarioContext): readonly Expectation[] {
  const { name, sorry, health } = service;
  const { lab, cluster, notes } = context;
  const configs = cluster.directors.map(({ name: director, config }) => ({
    director,
    config: config.services.find((s) => matchesLabService(s, service)),
  }));
  // The model lacks a sorry server at 127.0.0.1 in NAT mode. It cannot respond, and this test shows that.
  const isLocal = sorry
    ? sorry.node === 'localhost'
    : configs.some(({ config }) => config?.sorry && isLoopback(config.sorry.address));
  const nodes = isLocal ? getDirectors(lab).map((director) => director.name) : sorry && [sorry.node];
  if (!health || !nodes) return [];
  if (getSchedulableServers(service).some(({ node }) => nodes.includes(node))) {
    notes.warn(undefined, `the sorry server of ${name}: it is also a real server`);
    return [];
  }
  const serversInTurn = health.roundMs ? service.realServers.length : 1;
  const timeoutMs = serversInTurn * getSilentServerBudget(health).ms + 3 * health.intervalMs + 2 * MARGIN_MS;
  // Requests only reach the master, so the table of a director whose file lacks the sorry server is read too.
  const endpoint = sorry && formatEndpoint(sorry.address, sorry.port);
  const lacking = configs.filter(({ config }) => endpoint && config && !config.sorry);
  const tables = lacking.map(({ director }) => {
    const title = `${director} has the sorry server ${endpoint} in its table too`;
    return expectCommand(director, `ipvsadm -Ln | grep -F '> ${endpoint} '`, title, timeoutMs);
  });
  return [{ kind: 'responds', service: name, by: nodes, timeoutMs, ...TIMING }, ...tables];
}
