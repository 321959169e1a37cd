// Rules about health checks, quorums and sorry servers.

import { getSilentServerBudget, pinsClientsToDeadServers } from '../../../cluster/faults/server-effects.ts';
import { findVrrpInstanceByAddress } from '../../../core/model/lookup.ts';
import { getMasterDownBudget, masterDownIntervalMs } from '../../../core/model/vrrp.ts';
import { formatEndpoint } from '../../../core/net/cidr.ts';
import { formatMs } from '../../../core/net/duration.ts';
import { findLastStatement, findStatements, readStringArg } from '../../../programs/common/statements.ts';
import { matchesLabService } from '../../../programs/keepalived/custom-configs.ts';
import type { LintRules } from '../rule.ts';

/** Ordinary checks, such as one every 2 s with a retry, are slower than a failover too, but stay below this. */
const MAX_ORDINARY_DETECTION_MS = 10_000;

const ZEROED_BY_RELOAD =
  'if this script exits with 0, a reload of keepalived sets the weight of its healthy real server to 0';

const KEEPS_SERVING = 'without a sorry server or a quorum_down command, real servers keep serving below the quorum';

export const healthRules = {
  'slow-health': {
    title: 'a health check slower than the failover',
    reason: `An unresponsive real server stays in the table for the check interval, plus the retries and the timeout of each attempt. If that exceeds the VRRP failover time, losing one server disrupts its clients for longer than losing a director. The rule accepts up to ${formatMs(MAX_ORDINARY_DETECTION_MS)} in any case.`,
    fix: 'Use a shorter interval, a shorter timeout or fewer retries, or accept the delay if servers rarely stop responding.',
    *checkService({ name, health, vip, port, protocol }, { lab, virtualServers }) {
      const vrrp = findVrrpInstanceByAddress(lab, vip);
      const [, next] = vrrp?.members ?? [];
      // A UDP check never detects an unresponsive server.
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

/** Returns whether a command contains an address as a complete token. */
function mentionsAddress(command = '', address: string): boolean {
  return command.split(/[^\da-f.:]/i).includes(address);
}
