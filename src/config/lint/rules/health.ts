// Rules about health checks, quorums and sorry servers.

import { getSilentServerBudget, pinsClientsToDeadServers } from '../../../cluster/faults/server-effects.ts';
import { isUnmodifiedNode } from '../../../core/model/customization.ts';
import { hasOwnServer } from '../../../core/model/derived-services.ts';
import type { Lab } from '../../../core/model/lab.ts';
import {
  findVrrpInstanceByAddress,
  getNode,
  getRealServerName,
  getRealServerPorts,
} from '../../../core/model/lookup.ts';
import type { Page } from '../../../core/model/node.ts';
import type { RealServer, VirtualService } from '../../../core/model/service.ts';
import { getMasterDownBudget, masterDownIntervalMs } from '../../../core/model/vrrp.ts';
import { formatEndpoint } from '../../../core/net/cidr.ts';
import { formatMs } from '../../../core/net/duration.ts';
import { getServiceApp } from '../../../nodes/apps/index.ts';
import { findLastStatement, findStatements, readStringArg } from '../../../programs/common/statements.ts';
import type { CheckerKind } from '../../../programs/keepalived/config-model.ts';
import { matchesLabService } from '../../../programs/keepalived/custom-configs.ts';
import { type LintFinding, type LintRules, type LintSubject, locateValue } from '../rule.ts';

/** Ordinary checks, such as one every 2 s with a retry, are slower than a failover too, but stay below this. */
const MAX_ORDINARY_DETECTION_MS = 10_000;

const ZEROED_BY_RELOAD =
  'if this script exits with 0, a reload of keepalived sets the weight of its healthy real server to 0';

/** Checkers that connect to a port. */
const PORT_CHECKERS: readonly CheckerKind[] = ['tcp', 'http', 'ssl', 'udp', 'dns'];

const KEEPS_SERVING = 'without a sorry server or a quorum_down command, real servers keep serving below the quorum';

export const healthRules = {
  'slow-health': {
    title: 'a health check slower than the failover',
    reason: `An unresponsive real server stays in the table for the check interval, plus the retries and the timeout of each attempt. If that exceeds the VRRP failover time, losing one server disrupts its clients for longer than losing a director. The rule accepts up to ${formatMs(MAX_ORDINARY_DETECTION_MS)} in any case.`,
    fix: 'Use a shorter interval, a shorter timeout or fewer retries, or accept the delay if servers rarely stop responding.',
    *checkService({ name, health, vip, port, protocol }, { lab, virtualServers }) {
      const vrrp = findVrrpInstanceByAddress(lab, vip);
      const [, next] = vrrp?.members ?? [];
      // A UDP check never detects an unresponsive server; see `dead-host-undetected`.
      if (!vrrp || !next || health?.probe.kind === 'udp') return;
      const failoverMs = masterDownIntervalMs(vrrp, next.priority);
      // Without a check in the lab file, the first one of each custom configuration counts.
      const custom = virtualServers
        .filter((s) => s.vip.text === vip && s.port === port && s.protocol === protocol)
        .flatMap((s) => s.realServers.flatMap((r) => r.checkers).slice(0, 1));
      for (const check of health ? [health] : custom) {
        const detection = getSilentServerBudget(check);
        if (detection.ms <= Math.max(failoverMs, MAX_ORDINARY_DETECTION_MS)) continue;
        const message = `${name} takes up to ${formatMs(detection.ms)} to detect an unresponsive real server (${detection.description}), while a failover takes ${formatMs(failoverMs)} (${getMasterDownBudget(vrrp, next.priority).description})`;
        yield { at: 'statement' in check ? check.statement.location : ['health'], message };
      }
    },
  },
  'dead-host-undetected': {
    title: 'a health check that passes when the host is down',
    reason:
      'UDP_CHECK fails only if its datagram is rejected. It detects a process that has exited, but not a host that has lost power (keepalived.conf(5), UDP_CHECK; `require_reply`).',
    fix: 'Use `ping` to detect host failures, or a check that requires a response: `dns`, `misc`, or `tcp` on another port.',
    *checkService({ name, health }) {
      const message = `an unresponsive real server of ${name} stays in the table, and its clients get no response`;
      if (health?.probe.kind === 'udp') yield { at: ['health', 'udp'], message };
    },
  },
  'dynamic-weight-reload': {
    title: 'a dynamic weight that a reload can set to 0',
    reason:
      'With misc_dynamic (`dynamic: true`), exit code 0 keeps the configured weight. On a reload, even of an unchanged file, keepalived 2.3.3 and 2.4.3 take it for weight 0 instead (migrate_misc_check in check_misc.c). The weight stays 0 until the exit code changes.',
    fix: 'Make the script exit with the weight plus 2 when the server is healthy, never with 0. Then suppress this warning.',
    isUpstreamOnly: true,
    *checkService({ health }) {
      if (health?.probe.kind === 'misc' && health.probe.dynamic)
        yield { at: ['health', 'misc'], message: ZEROED_BY_RELOAD };
    },
    *checkVirtualServer({ realServers }) {
      for (const { dynamic, statement } of realServers.flatMap((r) => r.checkers))
        if (dynamic) yield { at: statement.location, message: ZEROED_BY_RELOAD };
    },
  },
  'health-port-zero': {
    title: 'a health check on port 0',
    reason:
      'A check without connect_port uses the port on the real_server line. If that is missing or 0, it connects to port 0, where nothing listens. The real server is removed even though it would receive traffic on the service port.',
    fix: 'Add the port to the real_server line, or set connect_port on a separate line in the check.',
    *checkVirtualServer({ node, realServers }) {
      for (const { address, declaredPort = 0, checkers } of realServers) {
        const message = `${node.name} checks ${address.text} on port 0, where nothing listens, and removes it from the table: neither real_server nor the check specifies a port`;
        for (const { kind, port = declaredPort, statement } of checkers)
          if (PORT_CHECKERS.includes(kind) && port === 0) yield { at: statement.location, message };
      }
    },
  },
  'suspended-checks': {
    title: 'backups that run no health checks',
    reason:
      'With `ha_suspend`, a director checks real servers only while it has their VIP (keepalived.conf(5)), so its table is stale after a takeover. A server that failed in the meantime receives traffic until its checks fail, and with `alpha` no server is available until the checks pass.',
    fix: 'Remove ha_suspend. If it is intentional, set `suspend: true` in the lab file.',
    *checkVirtualServer(server, { lab, configs }) {
      const { node, vip, port, haSuspendLocation: at } = server;
      const isDeclared = lab.services.some((s) => s.suspends === 'checks' && matchesLabService(server, s));
      const message = `${node.name} does not check the real servers of ${formatEndpoint(vip.text, port)} while it is a backup`;
      if (at && !isDeclared && configs.get(node.name)?.instances[0]) yield { at, message };
    },
  },
  'inhibit-persistent': {
    title: 'a failed real server that keeps its persistent clients',
    reason:
      'With inhibit_on_failure (`inhibit: true`), a failed server stays in the table with weight 0. The kernel keeps sending its persistent clients to it, and every retry renews the persistence template. They move to another server only with `net.ipv4.vs.expire_quiescent_template: 1` (ipvs-sysctl.rst).',
    fix: 'Set that sysctl on the directors, or remove `inhibit`.',
    isKernelOnly: true,
    *checkService(service, { lab }) {
      const message = `a failed real server of ${service.name} stays in the table and keeps its persistent clients: they get no response until it recovers`;
      if (pinsClientsToDeadServers(lab, service)) yield { at: ['health', 'inhibit'], message };
    },
  },
  'not-served': {
    title: 'a port or a page that nothing serves',
    reason:
      "The built-in servers listen on service ports and on the ports in a node's `serve` list; `app: banner` requires a custom server. They return status 200 for every path. A health check of another port or status removes every real server.",
    fix: "Add the port to the node's `serve` list, or start a server in its `setup` script. Expect status 200, or provide custom pages with an nginx.conf in `files`.",
    checkService: findUnserved,
  },
  'quorum-unreachable': {
    title: 'a quorum that real servers cannot reach',
    reason:
      'A service gains quorum once the total weight of its healthy real servers reaches `quorum` plus `hysteresis` (keepalived.conf(5)). If all servers together weigh less, quorum_up never runs, and a sorry server never gives way to them.',
    fix: 'Keep quorum plus hysteresis at or below the total weight of the real servers.',
    *checkVirtualServer({ node, vip, port, quorum, hysteresis, realServers }) {
      // A script may set other weights.
      if (!hysteresis || realServers.some((r) => r.checkers.some((c) => c.dynamic))) return;
      const totalWeight = realServers.reduce((sum, r) => sum + r.weight, 0);
      // keepalived caps the quorum at the total weight, and the hysteresis below the quorum (check/check_data.c).
      const weight = Math.min(quorum?.weight ?? 1, totalWeight);
      const required = weight + Math.min(hysteresis.weight, weight - 1);
      const message = `${formatEndpoint(vip.text, port)} on ${node.name} needs a weight of ${required} to gain quorum, but its real servers add up to ${totalWeight}`;
      if (required > totalWeight) yield { at: hysteresis.location, message };
    },
  },
  'quorum-ineffective': {
    title: 'a quorum that does not stop the service',
    reason:
      'When quorum is lost, keepalived removes the remaining real servers only to replace them with a sorry server (update_quorum_state in ipwrapper.c). Without one they keep serving. A quorum above the total weight is lowered to that weight (validate_check_config in check_data.c).',
    fix: 'Add a sorry server, or a quorum_down command that withdraws the VIP. Keep the quorum at or below the total weight.',
    isUpstreamOnly: true,
    *checkService({ quorum, sorry }) {
      if (quorum && quorum.weight > 1 && !quorum.down && !sorry) yield { at: ['quorum'], message: KEEPS_SERVING };
    },
    *checkConfig({ tree }) {
      for (const { block = [] } of findStatements(tree, 'virtual_server')) {
        const { tokens, location: at } = findLastStatement(block, 'quorum') ?? {};
        const quorum = Number(tokens?.[1]);
        if (!at || !(quorum > 1)) continue;
        const totalWeight = findStatements(block, 'real_server')
          .map((server) => Number(readStringArg(server.block ?? [], 'weight') ?? readStringArg(block, 'weight') ?? 1))
          .reduce((sum, weight) => sum + weight, 0);
        const message = `keepalived lowers quorum ${quorum} to ${totalWeight}, the weight of all real servers`;
        if (!findLastStatement(block, 'sorry_server', 'quorum_down')) yield { at, message: KEEPS_SERVING };
        else if (quorum > totalWeight) yield { at, message };
      }
    },
  },
  'sorry-unreachable': {
    title: 'a sorry server behind a VIP that quorum_down removes',
    reason: 'keepalived runs quorum_down just as it adds the sorry server, which then gets no traffic.',
    fix: 'Remove the sorry server if another director should take over, or keep the VIP if clients should reach the sorry server.',
    *checkService({ sorry, quorum, vip }) {
      if (!sorry || !mentionsAddress(quorum?.down, vip)) return;
      const message = `${sorry.node} is used only when quorum is lost, but the quorum-down command mentions ${vip}: if it removes the VIP, clients cannot reach ${sorry.node}`;
      yield { at: ['sorry'], message };
    },
  },
} satisfies LintRules;

/** Finds what a service expects of the real servers that run nothing but the built-in servers, and does not get. */
function* findUnserved(service: VirtualService, { lab, virtualServers }: LintSubject): Iterable<LintFinding> {
  const { name, health, app } = service;
  const builtIn = service.realServers.filter(
    ({ node }) => !getNode(lab, node).container && isUnmodifiedNode(getNode(lab, node), lab.scenario),
  );
  const locate = (...keys: string[]) => locateValue('services', name, ...keys);
  const formatNames = (servers: readonly RealServer[]) => servers.map(getRealServerName).join(' and ');
  const describeEffect = (servers: readonly RealServer[]) =>
    `on ${formatNames(servers)}, so the health check removes ${servers.length === 1 ? 'it' : 'them'}`;
  const notListening = builtIn.filter((server) => health?.port && !listensOn(lab, server, health.port));
  const unserved = `nothing serves port ${health?.port} ${describeEffect(notListening)}`;
  if (notListening[0]) yield { at: locate('health', 'port'), message: unserved };
  const configured = virtualServers.filter((s) => matchesLabService(s, service));
  for (const { address, checkers } of configured.flatMap((s) => s.realServers))
    for (const { port, statement, importBlocker } of checkers) {
      const server = builtIn.find((realServer) => realServer.address === address.text);
      const connectPort = findLastStatement(statement.block ?? [], 'connect_port');
      // The port in the lab file has its own warning.
      if (server && port && connectPort && !importBlocker && port !== health?.port && !listensOn(lab, server, port))
        yield { at: connectPort.location, message: `nothing serves port ${port} ${describeEffect([server])}` };
    }
  const probe = health?.probe;
  const page =
    (probe?.kind === 'http' || probe?.kind === 'ssl') && probe.pages.find(({ status = 200 }) => status !== 200);
  // Custom files may provide the page.
  const withoutFiles = builtIn.filter(({ node }) => {
    const { files, pages = [] } = getNode(lab, node);
    const isExpected = ({ path, status }: Page) => page && path === page.path.split('?')[0] && status === page.status;
    return Object.keys(files).length === 0 && !pages.some(isExpected);
  });
  if (page && withoutFiles[0]) {
    const message = `${page.path} returns status 200, not ${page.status}, ${describeEffect(withoutFiles)}`;
    yield { at: locate('health', probe.kind), message };
  }
  if (getServiceApp(service).program === undefined && builtIn[0]) {
    const message = `${app} requires a custom server, but nothing starts one on ${formatNames(builtIn)}; remove \`app\` to use the built-in server`;
    yield { at: locate('app'), message };
  }
}

function listensOn(lab: Lab, { node }: RealServer, port: number): boolean {
  return (
    [...getNode(lab, node).serve, ...(getNode(lab, node).standIns ?? [])].some((s) => s.port === port) ||
    hasOwnServer(getNode(lab, node), 'tcp', port) ||
    lab.services.some(
      (s) =>
        getServiceApp(s).program !== undefined &&
        s.realServers.some((r) => r.node === node && getRealServerPorts(s, r).includes(port)),
    )
  );
}

/** Returns whether a command contains an address as a complete token. */
function mentionsAddress(command = '', address: string): boolean {
  return command.split(/[^\da-f.:]/i).includes(address);
}
