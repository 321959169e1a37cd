import { unreachable } from '../../core/errors/result.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getAddressFamily, getHealthCheckPort } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type {
  HealthCheck,
  HealthMonitoring,
  Persistence,
  RealServer,
  VirtualService,
} from '../../core/model/service.ts';
import { SNAT_WEIGHT } from '../../core/model/snat.ts';
import { formatNetmask } from '../../core/net/cidr.ts';
import { getListedPort } from '../drivers/table-entry.ts';
import type { ConfigBlock, KeepalivedDialect } from './dialect.ts';
import type { SnatServer } from './scope.ts';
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
): readonly string[] {
  return [
    ...(alpha ? ['alpha'] : []),
    ...(omega ? ['omega'] : []),
    ...(quorum ? [`quorum ${quorum.weight}`] : []),
    ...(quorum?.up === undefined ? [] : [`quorum_up ${quoteScriptPath(buildScript('up', quorum.up))}`]),
    ...(quorum?.down === undefined ? [] : [`quorum_down ${quoteScriptPath(buildScript('down', quorum.down))}`]),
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
      ...(health ? [`delay_loop ${formatKeepalivedSeconds(health.intervalMs)}`] : []),
      ...dialect.balancing(lab, node, service),
      // A firewall mark can match any protocol.
      ...(service.entry?.kind === 'mark' ? [] : [`protocol ${service.protocol.toUpperCase()}`]),
      ...(service.persistence ? buildPersistenceLines(service.persistence, getAddressFamily(service.vip)) : []),
      ...buildQuorumLines(service, (transition, command) => buildQuorumScript(service, transition, command)),
      ...(service.suspends === 'checks' ? ['ha_suspend'] : []),
      ...(sorry ? [`sorry_server ${sorry.address} ${service.entry ? 0 : sorry.port}`] : []),
      ...service.realServers.map(
        (realServer): ConfigBlock => [
          `real_server ${realServer.address} ${getListedPort(realServer)}`,
          [
            `weight ${realServer.weight}`,
            ...(realServer.limit ? [`uthreshold ${realServer.limit.upper}`] : []),
            ...(realServer.limit?.lower === undefined ? [] : [`lthreshold ${realServer.limit.lower}`]),
            ...(realServer.mode === undefined ? [] : dialect.forwarding({ ...service, mode: realServer.mode })),
            ...(health ? buildCheckerLines(service, health, realServer) : []),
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
      ...(health ? [`delay_loop ${formatKeepalivedSeconds(health.intervalMs)}`] : []),
      ...lines,
      ...buildQuorumLines(rule, (transition, command) => buildSnatScript(server, transition, command)),
      [
        `real_server ${rule.to} 0`,
        [
          `weight ${SNAT_WEIGHT}`,
          ...(health ? buildInhibitLines(health) : []),
          ...(health?.probe.kind === 'misc'
            ? [buildMiscCheckBlock(health, buildSnatScript(server, 'check', health.probe.script))]
            : []),
        ],
      ],
    ],
  ];
}

/** Returns the lines of a real server's checker (keepalived.conf(5), CHECKERS). */
function buildCheckerLines(
  service: VirtualService,
  health: HealthCheck,
  realServer: RealServer,
): (string | ConfigBlock)[] {
  const { probe } = health;
  const common = buildRetryLines(health);
  const connectOptions = [
    `connect_timeout ${formatKeepalivedSeconds(health.timeoutMs)}`,
    `connect_port ${getHealthCheckPort(health, realServer)}`,
    ...common,
  ];
  const pingOptions = [`connect_timeout ${formatKeepalivedSeconds(health.timeoutMs)}`, ...common];
  const buildChecker = (): ConfigBlock => {
    switch (probe.kind) {
      case 'tcp':
        return ['TCP_CHECK', connectOptions];
      case 'udp':
        return ['UDP_CHECK', connectOptions];
      case 'dns':
        return ['DNS_CHECK', [...connectOptions, `type ${probe.type}`, `name ${probe.name}`]];
      case 'ping':
        return ['PING_CHECK', pingOptions];
      case 'http':
      case 'ssl':
        return [
          probe.kind === 'http' ? 'HTTP_GET' : 'SSL_GET',
          [
            ...probe.pages.map(
              ({ path, host, status, digest, regex }): ConfigBlock => [
                'url',
                [
                  `path ${path}`,
                  ...(host === undefined ? [] : [`virtualhost ${host}`]),
                  ...(status === undefined ? [] : [`status_code ${status}`]),
                  ...(digest === undefined ? [] : [`digest ${digest}`]),
                  ...(regex === undefined ? [] : [`regex "${regex}"`]),
                ],
              ],
            ),
            // Send the virtual host as the TLS server name (RFC 6066 §3).
            ...(probe.kind === 'ssl' && probe.pages.some((page) => page.host !== undefined) ? ['enable_sni'] : []),
            ...connectOptions,
          ],
        ];
      case 'misc':
        return buildMiscCheckBlock(
          health,
          buildHealthCheckScript(service, realServer, probe.script),
          probe.dynamic ? ['misc_dynamic'] : [],
        );
      case 'custom':
        // The real check is in a peer's custom configuration. Use the simplest check that the servers pass.
        return service.protocol === 'sctp'
          ? ['PING_CHECK', pingOptions]
          : [service.protocol === 'udp' ? 'UDP_CHECK' : 'TCP_CHECK', connectOptions];
      default:
        return unreachable(probe);
    }
  };
  return [...buildInhibitLines(health), buildChecker()];
}

function buildRetryLines({ retry, retryDelayMs, warmupMs }: HealthCheck): readonly string[] {
  return [
    `retry ${retry}`,
    `delay_before_retry ${formatKeepalivedSeconds(retryDelayMs)}`,
    ...(warmupMs === undefined ? [] : [`warmup ${formatKeepalivedSeconds(warmupMs)}`]),
  ];
}

function buildInhibitLines({ inhibit }: HealthCheck): readonly string[] {
  return inhibit ? ['inhibit_on_failure'] : [];
}

function buildMiscCheckBlock(
  health: HealthCheck,
  check: KeepalivedScript,
  extraLines: readonly string[] = [],
): ConfigBlock {
  const path = [`misc_path ${quoteScriptPath(check)}`, `misc_timeout ${formatKeepalivedSeconds(health.timeoutMs)}`];
  return ['MISC_CHECK', [...path, ...buildRetryLines(health), ...extraLines]];
}

function buildPersistenceLines({ timeoutMs, mask }: Persistence, family: 4 | 6): string[] {
  const addressBits = family === 4 ? 32 : 128;
  return [
    `persistence_timeout ${Math.ceil(timeoutMs / 1000)}`,
    ...(mask < addressBits ? [`persistence_granularity ${formatNetmask(mask, family)}`] : []),
  ];
}
