// The stand-ins for the servers behind a proxy.

import { findWellKnownApp } from '../core/model/lookup.ts';
import type { Page, StandInPort } from '../core/model/node.ts';
import { type BackendServer, type CheckResponses, isSocket, type ObservedBackend } from '../core/model/proxy.ts';
import { listGroups } from '../core/util/lists.ts';
import { getPageKey, type NodeExtension } from './stand-ins.ts';

/** The program of the backends that are on a proxy's own node. */
export const LOCAL_BACKEND = 'backend';

/** A server that needs a stand-in, and what its health check expects. */
export interface ServerUse {
  readonly server: BackendServer;
  readonly responses: CheckResponses | undefined;
  /** The only address or socket on which to respond. The proxy may have the same ports on other addresses. */
  readonly address?: string;
}

export function listServerUses(backends: readonly ObservedBackend[]): readonly ServerUse[] {
  return backends.flatMap(({ servers, responses }) =>
    servers.flatMap((server) => (server.isInner ? [] : { server, responses })),
  );
}

/** Lists the TCP ports to which a proxy connects for a server, each with what it must say there. */
export function listServerPorts({ server, responses }: ServerUse) {
  const { port: own, checkPort = own, certificateName } = server;
  const ports = server.protocol === 'tcp' ? [{ port: own }, { port: checkPort }, ...(responses?.checkPorts ?? [])] : [];
  const tls = certificateName ? { certificateName } : {};
  return ports.map(({ port = checkPort, ...speech }) => ({ ...speech, port, ...tls }));
}

/** Several backends may check the same page of a server, each for its own text. */
function listPages(uses: readonly ServerUse[]): readonly Page[] {
  const pages = uses.flatMap(({ server, responses, address }) =>
    (responses?.pages ?? []).map(({ text, port = server.checkPort ?? server.port, ...page }) => ({
      ...page,
      content: text,
      ...(address && { address }),
      ...(!isSocket(server) && { port }),
    })),
  );
  return listGroups(pages, getPageKey)
    .map((same) => {
      const headers = Object.assign({}, ...same.map((page) => page.headers));
      const content = [...new Set(same.flatMap((page) => page.content || []))].join('\n');
      return { ...same[0], content, ...(same.some((page) => page.headers) && { headers }) };
    })
    .sort((a, b) => Number(!a.host) - Number(!b.host));
}

/**
 * Returns the stand-ins for these servers. Those with an address are a program of their own.
 * @param isTaken Returns whether another program has a TCP port.
 */
export function buildBackendStandIns(
  uses: readonly ServerUse[],
  isTaken: (port: number, address?: string) => boolean,
): NodeExtension {
  const standIns = uses.flatMap((use) =>
    listServerPorts(use).flatMap(({ port, ...speech }): StandInPort | [] => {
      const { server, address } = use;
      if (isSocket(server)) return { ...speech, socket: server.host, program: LOCAL_BACKEND };
      return isTaken(port, address) ? [] : { ...speech, port, ...(address && { address, program: LOCAL_BACKEND }) };
    }),
  );
  const serve = uses.flatMap(({ server: { port, protocol }, address }) =>
    protocol === 'udp' && !address ? { port, protocol: findWellKnownApp({ port, protocol }) ?? protocol } : [],
  );
  return { pages: listPages(uses), serve, standIns };
}
