import { modes } from '../../core/modes/index.ts';
import { GUE_PORT, TUNNEL_KINDS } from '../../core/net/packet.ts';
import type { ImportedTunnel, VirtualServerConfig } from './config-model.ts';

/** Parses a real server's tunnel options. `checksum` is csum, nocsum or remcsum. */
export function parseTunnelOptions(
  type = 'ipip',
  port: string | undefined,
  checksum: string | undefined,
): ImportedTunnel {
  const kind = TUNNEL_KINDS.find((k) => k === type);
  if (kind === undefined || checksum === 'remcsum' || (kind === 'gue' && port !== String(GUE_PORT))) return 'unknown';
  return kind === 'ipip' ? undefined : { kind, checksum: checksum === 'csum' };
}

/** Returns the tunnel shared by a service's real servers, or `unknown` if they differ or it is unsupported. */
export function getCommonTunnel({ realServers }: Pick<VirtualServerConfig, 'realServers'>): ImportedTunnel {
  const [first, ...others] = realServers
    .filter((r) => modes[r.mode].forwardingPath.outer !== 'none')
    .map((r) => r.tunnel);
  return others.every((t) => JSON.stringify(t) === JSON.stringify(first)) ? first : 'unknown';
}
