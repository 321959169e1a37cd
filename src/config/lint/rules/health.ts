// Rules about health checks, quorums and sorry servers.

import { isUnmodifiedNode } from '../../../core/model/customization.ts';
import type { Lab } from '../../../core/model/lab.ts';
import {
  findVrrpInstanceByAddress,
  getNode,
  getRealServerName,
  getRealServerPorts,
} from '../../../core/model/lookup.ts';
import type { RealServer, VirtualService } from '../../../core/model/service.ts';
import { describeMasterDownInterval, masterDownIntervalMs } from '../../../core/model/vrrp.ts';
import { formatEndpoint } from '../../../core/net/cidr.ts';
import { formatMs } from '../../../core/net/duration.ts';
import { getServiceApp } from '../../../nodes/apps/index.ts';
import { getSilentServerBudget, pinsClientsToDeadServers } from '../../../nodes/faults/server-effects.ts';
import type { CheckerKind } from '../../keepalived/config-model.ts';
import { matchesLabService } from '../../keepalived/custom-configs.ts';
import { findLastStatement, findStatements, readStringArg } from '../../keepalived/statements.ts';
import {
  getUpstreamConfigs,
  hasGeneratedConfig,
  type LintFinding,
  type LintRule,
  type LintSubject,
  listUpstreamBlocks,
  listVirtualServers,
  locateKey,
  locateValue,
  reportAt,
} from '../rule.ts';

/** Ordinary checks, such as one every 2 s with a retry, are slower than a failover too, but stay below this. */
const MAX_ORDINARY_DETECTION_MS = 10_000;

const slowHealthRule: LintRule = {
  title: 'a health check slower than the failover',
  reason: `An unresponsive real server stays in the table for the check interval, plus the retries and the timeout of each attempt. If that exceeds the VRRP failover time, losing one server disrupts its clients for longer than losing a director. The rule accepts up to ${formatMs(MAX_ORDINARY_DETECTION_MS)} in any case.`,
  fix: 'Use a shorter interval, a shorter timeout or fewer retries, or accept the delay if servers rarely stop responding.',
  *find(subject) {
    for (const { name, health, vip, port, protocol } of subject.lab.services) {
      const vrrp = findVrrpInstanceByAddress(subject.lab, vip);
      const [, next] = vrrp?.members ?? [];
      // A UDP check never detects an unresponsive server; see `deadHostUndetectedRule`.
      if (!vrrp || !next || health?.probe.kind === 'udp') continue;
      const failoverMs = masterDownIntervalMs(vrrp, next.priority);
      // Without a check in the lab file, the first one of each custom configuration counts.
      const custom = listVirtualServers(subject)
        .filter((s) => s.vip.text === vip && s.port === port && s.protocol === protocol)
        .flatMap((s) => s.realServers.flatMap((r) => r.checkers).slice(0, 1));
      for (const check of health ? [health] : custom) {
        const detection = getSilentServerBudget(check);
        if (detection.ms <= Math.max(failoverMs, MAX_ORDINARY_DETECTION_MS)) continue;
        const message = `${name} takes up to ${formatMs(detection.ms)} to detect an unresponsive real server (${detection.description}), while a failover takes ${formatMs(failoverMs)} (${describeMasterDownInterval(vrrp, next.priority)})`;
        yield reportAt(
          'statement' in check ? check.statement.location : locateKey('services', name, 'health'),
          message,
        );
      }
    }
  },
};

const deadHostUndetectedRule: LintRule = {
  title: 'a health check that passes when the host is down',
  reason:
    'UDP_CHECK sends a datagram and fails only if it is rejected. No response counts as success, because many UDP services never reply. The check detects a process that has exited, but not a host that has lost power (keepalived.conf(5), UDP_CHECK; `require_reply`). *Evidence:* keepalived 2.3.3 keeps reporting "success" for a real server that is powered off.',
  fix: 'Use `ping` to detect host failures, or a check that requires a response: `dns`, `misc`, or `tcp` on another port.',
  find: ({ lab }) =>
    lab.services
      .filter((s) => s.health?.probe.kind === 'udp')
      .map((s) => ({
        location: locateKey('services', s.name, 'health', 'udp'),
        message: `an unresponsive real server of ${s.name} stays in the table, and its clients get no response`,
      })),
};

const MESSAGE = 'if this script exits with 0, a reload of keepalived sets the weight of its healthy real server to 0';

const dynamicWeightReloadRule: LintRule = {
  title: 'a dynamic weight that a reload can set to 0',
  reason:
    'With misc_dynamic (`dynamic: true`), exit code 0 keeps the configured weight. On a reload, even of an unchanged file, keepalived 2.3.3 and 2.4.3 take it for weight 0 instead (migrate_misc_check in check_misc.c). The weight stays 0 until the exit code changes.',
  fix: 'Make the script exit with the weight plus 2 when the server is healthy, never with 0. Then suppress this warning.',
  find: (subject) => [
    ...(hasGeneratedConfig(subject) ? subject.lab.services : [])
      .filter(({ health }) => health?.probe.kind === 'misc' && health.probe.dynamic)
      .map(({ name }) => ({ location: locateKey('services', name, 'health', 'misc'), message: MESSAGE })),
    ...getUpstreamConfigs(subject)
      .flatMap(({ services }) => services.flatMap((s) => s.realServers.flatMap((r) => r.checkers)))
      .filter((checker) => checker.dynamic)
      .map(({ statement }) => reportAt(statement.location, MESSAGE)),
  ],
};

/** Checkers that connect to a port. */
const PORT_CHECKERS: readonly CheckerKind[] = ['tcp', 'http', 'ssl', 'udp', 'dns'];

const healthPortZeroRule: LintRule = {
  title: 'a health check on port 0',
  reason:
    'A check without connect_port uses the port on the real_server line. If that is missing or 0, it connects to port 0, where nothing listens. The real server is removed even though it would receive traffic on the service port. *Evidence:* keepalived 2.3.3 lists such a check with `Dest = [10.20.0.2]:0`.',
  fix: 'Add the port to the real_server line, or set connect_port on a separate line in the check.',
  *find(subject) {
    for (const { node, realServers } of listVirtualServers(subject))
      for (const { address, declaredPort = 0, checkers } of realServers) {
        const message = `${node} checks ${address.text} on port 0, where nothing listens, and removes it from the table: neither real_server nor the check specifies a port`;
        for (const { kind, port = declaredPort, statement } of checkers)
          if (PORT_CHECKERS.includes(kind) && port === 0) yield reportAt(statement.location, message);
      }
  },
};

const suspendedChecksRule: LintRule = {
  title: 'backups that run no health checks',
  reason:
    'With `ha_suspend`, a director checks real servers only while it has their VIP (keepalived.conf(5)), so its table is stale after a takeover. A server that failed in the meantime receives traffic until its checks fail, and with `alpha` no server is available until the checks pass. A `contract` step expects health checks from every director unless the service has `suspend: true`.',
  fix: 'Remove ha_suspend, since a check every few seconds is cheap. If it is intentional, set `suspend: true` in the lab file.',
  *find(subject) {
    for (const service of listVirtualServers(subject)) {
      const { node, vip, port, haSuspendLocation } = service;
      const isDeclared = subject.lab.services.some((s) => s.suspends === 'checks' && matchesLabService(service, s));
      const message = `${node} does not check the real servers of ${formatEndpoint(vip.text, port)} while it is a backup`;
      if (haSuspendLocation && !isDeclared && subject.configs.get(node)?.instances[0])
        yield reportAt(haSuspendLocation, message);
    }
  },
};

const inhibitPersistentRule: LintRule = {
  title: 'a failed real server that keeps its persistent clients',
  reason:
    'With inhibit_on_failure (`inhibit: true`), a failed server stays in the table with weight 0. The kernel keeps sending its persistent clients to it, and every retry renews the persistence template. They move to another server only with `net.ipv4.vs.expire_quiescent_template: 1` (ipvs-sysctl.rst).',
  fix: 'Set that sysctl on the directors, or remove `inhibit`.',
  isKernelOnly: true,
  find: ({ lab }) =>
    lab.services
      .filter((s) => pinsClientsToDeadServers(lab, s))
      .map((s) => ({
        location: locateKey('services', s.name, 'health', 'inhibit'),
        message: `a failed real server of ${s.name} stays in the table and keeps its persistent clients: they get no response until it recovers`,
      })),
};

const notServedRule: LintRule = {
  title: 'a port or a page that nothing serves',
  reason:
    "The built-in servers listen on service ports and on the ports in a node's `serve` list; `app: banner` requires a custom server. Connections to any other port are refused, so a health check on that port removes every real server and the service stops responding. The built-in web servers return status 200 for every path, so a check that expects another status, such as a redirect, also fails.",
  fix: "Add the port to the node's `serve` list, or start a server in its `setup` script. Expect status 200, or provide custom pages with an nginx.conf in `files`.",
  find: (subject) => subject.lab.services.flatMap((service) => [...findUnserved(subject, service)]),
};

/** Finds what a service expects of the real servers that run nothing but the built-in servers, and does not get. */
function* findUnserved(subject: LintSubject, service: VirtualService): Iterable<LintFinding> {
  const { lab } = subject;
  const { name, health, app } = service;
  const builtIn = service.realServers.filter(
    ({ node }) => !getNode(lab, node).container && isUnmodifiedNode(getNode(lab, node), lab.scenario),
  );
  const formatNames = (servers: readonly RealServer[]) => servers.map(getRealServerName).join(' and ');
  const describeEffect = (servers: readonly RealServer[]) =>
    `on ${formatNames(servers)}, so the health check removes ${servers.length === 1 ? 'it' : 'them'}`;
  const notListening = builtIn.filter((server) => health?.port && !listensOn(lab, server, health.port));
  if (notListening[0])
    yield reportAt(
      locateValue('services', name, 'health', 'port'),
      `nothing serves port ${health?.port} ${describeEffect(notListening)}`,
    );
  const configured = listVirtualServers(subject).filter((s) => matchesLabService(s, service));
  for (const { address, checkers } of configured.flatMap((s) => s.realServers))
    for (const { port, statement, importBlocker } of checkers) {
      const server = builtIn.find((realServer) => realServer.address === address.text);
      const connectPort = findLastStatement(statement.block ?? [], 'connect_port');
      // The port in the lab file has its own warning.
      if (server && port && connectPort && !importBlocker && port !== health?.port && !listensOn(lab, server, port))
        yield reportAt(connectPort.location, `nothing serves port ${port} ${describeEffect([server])}`);
    }
  // Custom files may provide the page.
  const withoutFiles = builtIn.filter(({ node }) => Object.keys(getNode(lab, node).files).length === 0);
  const probe = health?.probe;
  const page =
    (probe?.kind === 'http' || probe?.kind === 'ssl') && probe.pages.find(({ status = 200 }) => status !== 200);
  if (page && withoutFiles[0]) {
    const message = `${page.path} returns status 200, not ${page.status}, ${describeEffect(withoutFiles)}`;
    yield reportAt(locateValue('services', name, 'health', probe.kind), message);
  }
  if (getServiceApp(service).program === undefined && builtIn[0]) {
    const message = `${app} requires a custom server, but nothing starts one on ${formatNames(builtIn)}; remove \`app\` to use the built-in server`;
    yield reportAt(locateValue('services', name, 'app'), message);
  }
}

function listensOn(lab: Lab, { node }: RealServer, port: number): boolean {
  return (
    getNode(lab, node).serve.some((s) => s.port === port) ||
    lab.services.some(
      (s) =>
        getServiceApp(s).program !== undefined &&
        s.realServers.some((r) => r.node === node && getRealServerPorts(s, r).includes(port)),
    )
  );
}

const quorumUnreachableRule: LintRule = {
  title: 'a quorum that real servers cannot reach',
  reason:
    'A service gains quorum once the total weight of its healthy real servers reaches `quorum` plus `hysteresis` (keepalived.conf(5)). If all servers together weigh less, quorum_up never runs, and a sorry server never gives way to them. *Evidence:* with two servers of weight 1, `quorum 2` and `hysteresis 1`, keepalived 2.3.3 lists only the sorry server.',
  fix: 'Keep quorum plus hysteresis at or below the total weight of the real servers.',
  *find(subject) {
    for (const { node, vip, port, quorum, hysteresis, realServers } of listVirtualServers(subject)) {
      // A script may set other weights.
      if (!hysteresis || realServers.some((r) => r.checkers.some((c) => c.dynamic))) continue;
      const totalWeight = realServers.reduce((sum, r) => sum + r.weight, 0);
      // keepalived caps the quorum at the total weight, and the hysteresis below the quorum (check/check_data.c).
      const weight = Math.min(quorum?.weight ?? 1, totalWeight);
      const required = weight + Math.min(hysteresis.weight, weight - 1);
      const message = `${formatEndpoint(vip.text, port)} on ${node} needs a weight of ${required} to gain quorum, but its real servers add up to ${totalWeight}`;
      if (required > totalWeight) yield reportAt(hysteresis.location, message);
    }
  },
};

const KEEPS_SERVING = 'without a sorry server or a quorum_down command, real servers keep serving below the quorum';

const quorumIneffectiveRule: LintRule = {
  title: 'a quorum that does not stop the service',
  reason:
    'When quorum is lost, keepalived removes the remaining real servers only to replace them with a sorry server (update_quorum_state in ipwrapper.c). Without one they keep serving. A quorum above the total weight is lowered to that weight (validate_check_config in check_data.c).',
  fix: 'Add a sorry server, or a quorum_down command that withdraws the VIP. Keep the quorum at or below the total weight.',
  *find(subject) {
    for (const { name, quorum, sorry } of hasGeneratedConfig(subject) ? subject.lab.services : [])
      if (quorum && quorum.weight > 1 && !quorum.down && !sorry)
        yield reportAt(locateKey('services', name, 'quorum'), KEEPS_SERVING);
    for (const { block = [] } of listUpstreamBlocks(subject, 'virtual_server')) {
      const { tokens, location } = findLastStatement(block, 'quorum') ?? {};
      const quorum = Number(tokens?.[1]);
      if (!location || !(quorum > 1)) continue;
      const totalWeight = findStatements(block, 'real_server')
        .map((server) => Number(readStringArg(server.block ?? [], 'weight') ?? readStringArg(block, 'weight') ?? 1))
        .reduce((sum, weight) => sum + weight, 0);
      if (!findLastStatement(block, 'sorry_server', 'quorum_down')) yield reportAt(location, KEEPS_SERVING);
      else if (quorum > totalWeight)
        yield reportAt(
          location,
          `keepalived lowers quorum ${quorum} to ${totalWeight}, the weight of all real servers`,
        );
    }
  },
};

/** Returns whether a command contains an address as a complete token. */
function mentionsAddress(command = '', address: string): boolean {
  return command.split(/[^\da-f.:]/i).includes(address);
}

const sorryUnreachableRule: LintRule = {
  title: 'a sorry server behind a VIP that quorum_down removes',
  reason:
    'When quorum is lost, keepalived adds the sorry server to the table and runs quorum_down. If that command removes the VIP from the director, traffic stops arriving and the sorry server is unreachable.',
  fix: 'Remove the sorry server if another director should take over, or keep the VIP if clients should reach the sorry server.',
  find: ({ lab }) =>
    lab.services
      .filter((s) => s.sorry !== undefined && mentionsAddress(s.quorum?.down, s.vip))
      .map((s) => ({
        location: locateKey('services', s.name, 'sorry'),
        message: `${s.sorry?.node} is used only when quorum is lost, but the quorum-down command mentions ${s.vip}: if it removes the VIP, clients cannot reach ${s.sorry?.node}`,
      })),
};

export const healthRules = {
  'slow-health': slowHealthRule,
  'dead-host-undetected': deadHostUndetectedRule,
  'dynamic-weight-reload': dynamicWeightReloadRule,
  'health-port-zero': healthPortZeroRule,
  'suspended-checks': suspendedChecksRule,
  'inhibit-persistent': inhibitPersistentRule,
  'not-served': notServedRule,
  'quorum-unreachable': quorumUnreachableRule,
  'quorum-ineffective': quorumIneffectiveRule,
  'sorry-unreachable': sorryUnreachableRule,
};
