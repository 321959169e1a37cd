import type { HealthCheck, HealthMonitoring } from '../model/health.ts';
import type { Lab } from '../model/lab.ts';
import { checkedPort, familyOf } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Persistence, RealServer, Service } from '../model/service.ts';
import { SNAT_WEIGHT } from '../model/snat.ts';
import { maskText } from '../net/cidr.ts';
import { unreachable } from '../result.ts';
import type { ConfigBlock } from './blocks.ts';
import { listedPort } from './entry.ts';
import type { KeepalivedDialect } from './keepalived-dialect.ts';
import type { SnatServer } from './keepalived-kept.ts';
import { checkScript, type KeepalivedScript, quorumScript, snatScript } from './keepalived-scripts.ts';

/** Converts milliseconds to seconds for keepalived.conf, with decimals only if needed. */
export function seconds(ms: number): string {
  return String(ms / 1000);
}

/** Formats a script's path for keepalived.conf. */
export function quoted({ path }: KeepalivedScript): string {
  return `"${path}"`;
}

/** Builds the alpha, omega and quorum lines common to every kind of `virtual_server`. */
function supervisionLines(
  { quorum, alpha, omega }: HealthMonitoring,
  hook: (when: 'up' | 'down', command: string) => KeepalivedScript,
): readonly string[] {
  return [
    ...(alpha ? ['alpha'] : []),
    ...(omega ? ['omega'] : []),
    ...(quorum ? [`quorum ${quorum.weight}`] : []),
    ...(quorum?.up === undefined ? [] : [`quorum_up ${quoted(hook('up', quorum.up))}`]),
    ...(quorum?.down === undefined ? [] : [`quorum_down ${quoted(hook('down', quorum.down))}`]),
  ];
}

/** Builds a service's `virtual_server` block and the blocks that it refers to. */
export function serverBlocks(
  lab: Lab,
  node: LabNode,
  service: Service,
  dialect: KeepalivedDialect,
): readonly ConfigBlock[] {
  const { health, sorry } = service;
  const { before, head } = dialect.server(node, service);
  const block: ConfigBlock = [
    `virtual_server ${head}`,
    [
      ...(health ? [`delay_loop ${seconds(health.every)}`] : []),
      ...dialect.balancing(lab, node, service),
      // A firewall mark can match any protocol.
      ...(service.entry?.kind === 'mark' ? [] : [`protocol ${service.protocol.toUpperCase()}`]),
      ...(service.persistence ? persistenceLines(service.persistence, familyOf(service.vip)) : []),
      ...supervisionLines(service, (when, command) => quorumScript(service, when, command)),
      ...(service.suspends === 'checks' ? ['ha_suspend'] : []),
      ...(sorry ? [`sorry_server ${sorry.address} ${service.entry ? 0 : sorry.port}`] : []),
      ...service.reals.map(
        (real): ConfigBlock => [
          `real_server ${real.address} ${listedPort(real)}`,
          [
            `weight ${real.weight}`,
            ...(real.limit ? [`uthreshold ${real.limit.upper}`] : []),
            ...(real.limit?.lower === undefined ? [] : [`lthreshold ${real.limit.lower}`]),
            ...(real.mode === undefined ? [] : dialect.forwarding({ ...service, mode: real.mode })),
            ...(health ? checkLines(service, health, real) : []),
          ],
        ],
      ),
    ],
  ];
  return [...before, block];
}

/** Builds the `virtual_server` block for an SNAT rule (DPVS tutorial, SNAT mode). */
export function snatBlock(server: SnatServer): ConfigBlock {
  const { rule, protocol, lines } = server;
  const { health } = rule;
  return [
    `virtual_server match ${rule.name}-${protocol}`,
    [
      ...(health ? [`delay_loop ${seconds(health.every)}`] : []),
      ...lines,
      ...supervisionLines(rule, (when, command) => snatScript(server, when, command)),
      [
        `real_server ${rule.to} 0`,
        [
          `weight ${SNAT_WEIGHT}`,
          ...(health ? inhibitLines(health) : []),
          ...(health?.probe.kind === 'misc'
            ? [miscBlock(health, snatScript(server, 'check', health.probe.script))]
            : []),
        ],
      ],
    ],
  ];
}

/** Returns the lines of a real server's checker (keepalived.conf(5), CHECKERS). */
function checkLines(service: Service, health: HealthCheck, real: RealServer): (string | ConfigBlock)[] {
  const { probe } = health;
  const common = retryLines(health);
  const connect = [
    `connect_timeout ${seconds(health.timeout)}`,
    `connect_port ${checkedPort(health, real)}`,
    ...common,
  ];
  const pinged = [`connect_timeout ${seconds(health.timeout)}`, ...common];
  const checker = (): ConfigBlock => {
    switch (probe.kind) {
      case 'tcp':
        return ['TCP_CHECK', connect];
      case 'udp':
        return ['UDP_CHECK', connect];
      case 'dns':
        return ['DNS_CHECK', [...connect, `type ${probe.type}`, `name ${probe.name}`]];
      case 'ping':
        return ['PING_CHECK', pinged];
      case 'http':
      case 'ssl':
        return [
          probe.kind === 'http' ? 'HTTP_GET' : 'SSL_GET',
          [
            ...probe.pages.map(
              ({ path, host, status, digest }): ConfigBlock => [
                'url',
                [
                  `path ${path}`,
                  ...(host === undefined ? [] : [`virtualhost ${host}`]),
                  ...(status === undefined ? [] : [`status_code ${status}`]),
                  ...(digest === undefined ? [] : [`digest ${digest}`]),
                ],
              ],
            ),
            // Send the virtual host as the TLS server name (RFC 6066 §3).
            ...(probe.kind === 'ssl' && probe.pages.some((page) => page.host !== undefined) ? ['enable_sni'] : []),
            ...connect,
          ],
        ];
      case 'misc':
        return miscBlock(health, checkScript(service, real, probe.script), probe.dynamic ? ['misc_dynamic'] : []);
      case 'custom':
        // The real check is in a peer's custom configuration. Use the simplest check that the servers pass.
        return service.protocol === 'sctp'
          ? ['PING_CHECK', pinged]
          : [service.protocol === 'udp' ? 'UDP_CHECK' : 'TCP_CHECK', connect];
      default:
        return unreachable(probe);
    }
  };
  return [...inhibitLines(health), checker()];
}

function retryLines({ retry, pause, warmup }: HealthCheck): readonly string[] {
  return [
    `retry ${retry}`,
    `delay_before_retry ${seconds(pause)}`,
    ...(warmup === undefined ? [] : [`warmup ${seconds(warmup)}`]),
  ];
}

function inhibitLines({ inhibit }: HealthCheck): readonly string[] {
  return inhibit ? ['inhibit_on_failure'] : [];
}

function miscBlock(health: HealthCheck, check: KeepalivedScript, more: readonly string[] = []): ConfigBlock {
  const path = [`misc_path ${quoted(check)}`, `misc_timeout ${seconds(health.timeout)}`];
  return ['MISC_CHECK', [...path, ...retryLines(health), ...more]];
}

function persistenceLines({ time, mask }: Persistence, family: 4 | 6): string[] {
  const whole = family === 4 ? 32 : 128;
  return [
    `persistence_timeout ${Math.ceil(time / 1000)}`,
    ...(mask < whole ? [`persistence_granularity ${maskText(mask, family)}`] : []),
  ];
}
