import type { Lab } from '../../core/model/lab.ts';
import { getAddressFamily, getHealthCheckPort } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type {
  HealthCheck,
  HealthCheckPage,
  HealthMonitoring,
  Persistence,
  RealServer,
  VirtualService,
} from '../../core/model/service.ts';
import { SNAT_WEIGHT } from '../../core/model/snat.ts';
import { formatNetmask } from '../../core/net/cidr.ts';
import { getListedPort } from '../drivers/table-entry.ts';
import type { ConfigBlock, ConfigItem, KeepalivedDialect } from './dialect.ts';
import type { SnatServer } from './scripts.ts';
import { buildHealthCheckScript, buildQuorumScript, buildSnatScript, type KeepalivedScript } from './scripts.ts';

/** Converts milliseconds to seconds for keepalived.conf, with decimals only if needed. */
export function formatKeepalivedSeconds(ms: number): string {
  return String(ms / 1000);
}

/** Formats a script's path for keepalived.conf. */
export function quoteScriptPath({ path }: KeepalivedScript): string {
  return `"${path}"`;
}

/** Builds the alpha, omega and quorum lines common to every kind of `virtual_server`. */
function buildQuorumLines(
  { quorum, alpha, omega }: HealthMonitoring,
  buildScript: (transition: 'up' | 'down', command: string) => KeepalivedScript,
): readonly ConfigItem[] {
  return [
    alpha && 'alpha',
    omega && 'omega',
    quorum && `quorum ${quorum.weight}`,
    quorum?.up !== undefined && `quorum_up ${quoteScriptPath(buildScript('up', quorum.up))}`,
    quorum?.down !== undefined && `quorum_down ${quoteScriptPath(buildScript('down', quorum.down))}`,
  ];
}

/** Builds a service's `virtual_server` block and the blocks that it refers to. */
export function buildVirtualServerBlocks(
  lab: Lab,
  node: LabNode,
  service: VirtualService,
  dialect: KeepalivedDialect,
): readonly ConfigBlock[] {
  const { health, sorry } = service;
  const { before, head } = dialect.server(node, service);
  const block: ConfigBlock = [
    `virtual_server ${head}`,
    [
      health && `delay_loop ${formatKeepalivedSeconds(health.intervalMs)}`,
      ...dialect.balancing(lab, node, service),
      // A firewall mark can match any protocol.
      service.entry?.kind !== 'mark' && `protocol ${service.protocol.toUpperCase()}`,
      ...(service.persistence ? buildPersistenceLines(service.persistence, getAddressFamily(service.vip)) : []),
      ...buildQuorumLines(service, (transition, command) => buildQuorumScript(service, transition, command)),
      service.suspends === 'checks' && 'ha_suspend',
      sorry && `sorry_server ${sorry.address} ${service.entry ? 0 : sorry.port}`,
      ...service.realServers.map(
        (realServer): ConfigBlock => [
          `real_server ${realServer.address} ${getListedPort(realServer)}`,
          [
            `weight ${realServer.weight}`,
            realServer.limit && `uthreshold ${realServer.limit.upper}`,
            realServer.limit?.lower !== undefined && `lthreshold ${realServer.limit.lower}`,
            ...(realServer.mode === undefined ? [] : dialect.forwarding({ ...service, mode: realServer.mode })),
            health?.inhibit && 'inhibit_on_failure',
            health && buildCheckerBlock(service, health, realServer),
          ],
        ],
      ),
    ],
  ];
  return [...before, block];
}

/** Builds the `virtual_server` block for an SNAT rule (DPVS tutorial, SNAT mode). */
export function buildSnatBlock(server: SnatServer): ConfigBlock {
  const { rule, protocol, lines } = server;
  const { health } = rule;
  return [
    `virtual_server match ${rule.name}-${protocol}`,
    [
      health && `delay_loop ${formatKeepalivedSeconds(health.intervalMs)}`,
      ...lines,
      ...buildQuorumLines(rule, (transition, command) => buildSnatScript(server, transition, command)),
      [
        `real_server ${rule.to} 0`,
        [
          `weight ${SNAT_WEIGHT}`,
          health?.inhibit && 'inhibit_on_failure',
          health?.probe.kind === 'misc' &&
            buildMiscCheckBlock(health, buildSnatScript(server, 'check', health.probe.script)),
        ],
      ],
    ],
  ];
}

/** Builds a real server's checker (keepalived.conf(5), CHECKERS). */
function buildCheckerBlock(service: VirtualService, health: HealthCheck, realServer: RealServer): ConfigBlock {
  const { probe } = health;
  const timeout = `connect_timeout ${formatKeepalivedSeconds(health.timeoutMs)}`;
  const options = [timeout, `connect_port ${getHealthCheckPort(health, realServer)}`, ...buildRetryLines(health)];
  switch (probe.kind) {
    case 'tcp':
    case 'udp':
      return [`${probe.kind.toUpperCase()}_CHECK`, options];
    case 'dns':
      return ['DNS_CHECK', [...options, `type ${probe.type}`, `name ${probe.name}`]];
    case 'ping':
      return ['PING_CHECK', [timeout, ...buildRetryLines(health)]];
    case 'http':
    case 'ssl': {
      // Send the virtual host as the TLS server name (RFC 6066 §3).
      const sni = probe.kind === 'ssl' && probe.pages.some((page) => page.host !== undefined) && 'enable_sni';
      return [`${probe.kind.toUpperCase()}_GET`, [...probe.pages.map(buildUrlBlock), sni, ...options]];
    }
    case 'misc':
      return buildMiscCheckBlock(health, buildHealthCheckScript(service, realServer, probe.script), probe.dynamic);
    case 'custom': {
      // The real check is in a peer's custom configuration. Use the simplest check that the servers pass.
      const kind = service.protocol === 'sctp' ? 'ping' : service.protocol;
      return buildCheckerBlock(service, { ...health, probe: { kind } }, realServer);
    }
  }
}

function buildUrlBlock({ path, host, status, digest, regex }: HealthCheckPage): ConfigBlock {
  const lines = [
    `path ${path}`,
    host && `virtualhost ${host}`,
    status !== undefined && `status_code ${status}`,
    digest && `digest ${digest}`,
    regex !== undefined && `regex "${regex}"`,
  ];
  return ['url', lines];
}

function buildRetryLines({ retry, retryDelayMs, warmupMs }: HealthCheck): readonly ConfigItem[] {
  return [
    `retry ${retry}`,
    `delay_before_retry ${formatKeepalivedSeconds(retryDelayMs)}`,
    warmupMs !== undefined && `warmup ${formatKeepalivedSeconds(warmupMs)}`,
  ];
}

function buildMiscCheckBlock(health: HealthCheck, check: KeepalivedScript, isDynamic = false): ConfigBlock {
  const path = [`misc_path ${quoteScriptPath(check)}`, `misc_timeout ${formatKeepalivedSeconds(health.timeoutMs)}`];
  return ['MISC_CHECK', [...path, ...buildRetryLines(health), isDynamic && 'misc_dynamic']];
}

function buildPersistenceLines({ timeoutMs, mask }: Persistence, family: 4 | 6): readonly ConfigItem[] {
  const addressBits = family === 4 ? 32 : 128;
  return [
    `persistence_timeout ${Math.ceil(timeoutMs / 1000)}`,
    mask < addressBits && `persistence_granularity ${formatNetmask(mask, family)}`,
  ];
}
