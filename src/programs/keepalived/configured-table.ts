import { createHash } from 'node:crypto';
import type { LabNode } from '../../core/model/node.ts';
import { modes } from '../../core/modes/index.ts';
import { getHostPrefix } from '../../core/net/cidr.ts';
import { ImportNotes } from '../common/notes.ts';
import { findLastStatement, readStringArg } from '../common/statements.ts';
import { toProgramFiles } from '../common/syntax.ts';
import type { ConfiguredServer, ConfiguredService, ConfiguredTable } from '../drivers/configured-table.ts';
import { formatTunnelColumn, getForwardingMethod } from '../drivers/methods.ts';
import type { RealServerConfig, VirtualServerConfig } from './config-model.ts';
import { markAnyAddress } from './read-endpoints.ts';
import { readHostSettings } from './read-host.ts';
import { findReferencedMarks, readVirtualServers } from './read-service.ts';
import { KEEPALIVED_SYNTAX } from './syntax.ts';
import { withEffectiveValues } from './values.ts';

/**
 * Reads the text of a director's keepalived.conf, following includes into the node's files.
 * @param options.listsHashFlags Whether the table shows the flags of sh and mh. DPVS's ipvsadm does not.
 */
export function parseConfiguredTable(
  node: Pick<LabNode, 'name' | 'files' | 'configId' | 'environment'>,
  text: string,
  { listsHashFlags } = { listsHashFlags: true },
): ConfiguredTable {
  const written = KEEPALIVED_SYNTAX.parse(toProgramFiles(node, { ...node.files, [KEEPALIVED_SYNTAX.path]: text }));
  const notes = new ImportNotes();
  const tree = withEffectiveValues(written, notes);
  // The table does not depend on which packets get a mark, so any destination will do.
  const marks = findReferencedMarks(tree).map((mark) => markAnyAddress(mark, 1));
  const services = readVirtualServers({ tree, marks, notes });
  const { timeouts } = readHostSettings(tree, [], notes);
  // A timeout of 0 keeps the current value.
  const toSeconds = (ms = 0) => ms / 1000 || undefined;
  return {
    digest: computeDigest([text, services]),
    settings: { tcp: toSeconds(timeouts?.tcpMs), tcpfin: toSeconds(timeouts?.finMs), udp: toSeconds(timeouts?.udpMs) },
    services: services.map((service) => toConfiguredService(service, listsHashFlags)),
  };
}

function toConfiguredService(service: VirtualServerConfig, listsHashFlags: boolean): ConfiguredService {
  const { mark, vip, port, protocol, scheduler, persistence, realServers, ops, hashesPort, fallsBack } = service;
  const family = (mark === undefined ? vip : (realServers[0]?.address ?? vip)).family;
  const hasNamedFlags = listsHashFlags && ['sh', 'mh'].includes(scheduler);
  return {
    ...(mark === undefined
      ? { protocol, address: vip.text, port }
      : { protocol: 'fwm', address: String(mark), port: 0, family }),
    ...(service.hasAutomaticMark && { hasAutomaticMark: true }),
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
  const probes = checkers.map(({ kind, statement, port = declaredPort, target, pages }) => {
    const host = readStringArg(statement.block ?? [], 'connect_ip') ?? address.text;
    return { kind, host, port, target, pages };
  });
  return {
    address: address.text,
    port: modes[mode].mapsPorts ? declaredPort : 0,
    hasCheckers: block.some(({ tokens: [keyword = ''] }) => /_(CHECK|GET)$/.test(keyword)),
    probeDigest: computeDigest(probes),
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
