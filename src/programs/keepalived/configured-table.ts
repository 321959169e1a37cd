import { createHash } from 'node:crypto';
import type { LabNode } from '../../core/model/node.ts';
import { modes } from '../../core/modes/index.ts';
import { getHostPrefix } from '../../core/net/cidr.ts';
import { createFile } from '../../nodes/base/node-config.ts';
import { findLastStatement, readStringArg } from '../common/statements.ts';
import { drivers } from '../drivers/index.ts';
import { formatTunnelColumn, getForwardingMethod } from '../drivers/methods.ts';
import type { TableEntryKey } from '../drivers/table-entry.ts';
import type { ConfiguredSettings } from '../drivers/table-settings.ts';
import type { RealServerConfig, VirtualServerConfig } from './config-model.ts';
import { readNodeConfig } from './custom-configs.ts';
import { KEEPALIVED_CONF_DIR } from './file-source.ts';
import { type FirewallMark, markAnyAddress } from './read-endpoints.ts';

export interface ConfiguredServer {
  readonly address: string;
  /** 0 if keepalived or the kernel may list another port than the configuration. */
  readonly port: number;
  readonly hasCheckers: boolean;
  readonly settings: ConfiguredSettings;
}

export interface ConfiguredService extends TableEntryKey {
  /** Changes with the service's definition, but not with its position in the file. */
  readonly digest: string;
  /** Whether healthy servers can be held back because there are too few of them. */
  readonly needsQuorum: boolean;
  readonly settings: ConfiguredSettings;
  readonly realServers: readonly ConfiguredServer[];
}

/** The table that a keepalived.conf asks for. Contains no secrets. */
export interface ConfiguredTable {
  readonly digest: string;
  readonly settings: ConfiguredSettings;
  readonly services: readonly ConfiguredService[];
}

/** Reads the text of a director's keepalived.conf, following includes into the node's files. */
export function parseConfiguredTable(
  node: Pick<LabNode, 'name' | 'files' | 'configId' | 'environment' | 'driver'>,
  text: string,
): ConfiguredTable {
  const keepalived = { ...createFile(text), path: 'keepalived.conf' };
  const read = (marks: readonly FirewallMark[]) =>
    readNodeConfig({ ...node, keepalived }, KEEPALIVED_CONF_DIR, marks).config;
  // The table does not depend on which packets get a mark, so any destination will do.
  const { services, timeouts } = read(read([]).marks.map((mark) => markAnyAddress(mark, 1)));
  const isUpstream = !(node.driver && drivers[node.driver].keepalivedFork);
  // A timeout of 0 keeps the current value.
  const toSeconds = (ms = 0) => ms / 1000 || undefined;
  return {
    digest: computeDigest([text, services]),
    settings: { tcp: toSeconds(timeouts?.tcpMs), tcpfin: toSeconds(timeouts?.finMs), udp: toSeconds(timeouts?.udpMs) },
    services: services.map((service) => toConfiguredService(service, isUpstream)),
  };
}

/** @param listsHashFlags Whether the table shows the flags of sh and mh. DPVS's ipvsadm does not. */
function toConfiguredService(service: VirtualServerConfig, listsHashFlags: boolean): ConfiguredService {
  const { mark, vip, port, protocol, scheduler, persistence, realServers, ops, hashesPort, fallsBack } = service;
  const family = (mark === undefined ? vip : (realServers[0]?.address ?? vip)).family;
  const hasNamedFlags = listsHashFlags && ['sh', 'mh'].includes(scheduler);
  return {
    ...(mark === undefined
      ? { protocol, address: vip.text, port }
      : { protocol: 'fwm', address: String(mark), port: 0, family }),
    digest: computeDigest(service),
    needsQuorum: (service.quorum?.weight ?? 1) + (service.hysteresis?.weight ?? 0) > 1,
    settings: {
      lb_algo: scheduler,
      persistence_timeout: (persistence?.timeoutMs ?? 0) / 1000,
      persistence_granularity: persistence && (persistence.mask ?? getHostPrefix(family)),
      ...(protocol === 'udp' && { ops }),
      ...(hasNamedFlags && { [`${scheduler}-port`]: hashesPort, [`${scheduler}-fallback`]: fallsBack }),
    },
    realServers: realServers.map(toConfiguredServer),
  };
}

function toConfiguredServer(server: RealServerConfig): ConfiguredServer {
  const { address, declaredPort = 0, mode, tunnel, weight, checkers } = server;
  const { block = [] } = server.statement;
  const isDynamic = checkers.some((c) => c.dynamic) || findLastStatement(block, 'FILE_CHECK') !== undefined;
  const { forwardingPath } = modes[mode];
  const { column } = getForwardingMethod(forwardingPath);
  const tunnelColumn = tunnel && tunnel !== 'unknown' ? formatTunnelColumn(column, tunnel) : undefined;
  return {
    address: address.text,
    port: modes[mode].mapsPorts ? declaredPort : 0,
    hasCheckers: block.some(({ tokens: [keyword = ''] }) => /_(CHECK|GET)$/.test(keyword)),
    settings: {
      weight: isDynamic ? undefined : weight,
      lb_kind: tunnel && forwardingPath.outer !== 'none' ? tunnelColumn : column,
      uthreshold: Number(readStringArg(block, 'uthreshold') ?? 0),
      lthreshold: Number(readStringArg(block, 'lthreshold') ?? 0),
    },
  };
}

/** Hashes a part of the configuration without its source locations. */
function computeDigest(config: unknown): string {
  const json = JSON.stringify(config, (key, value: unknown) => {
    if (/location$/i.test(key)) return undefined;
    return typeof value === 'bigint' ? String(value) : value;
  });
  return createHash('sha256').update(json).digest('hex').slice(0, 12);
}
