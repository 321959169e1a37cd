import { usageError } from '../core/errors/failure.ts';
import { hasOwnServer } from '../core/model/derived-services.ts';
import type { Lab } from '../core/model/lab.ts';
import { createNoNodeFailure, findByName } from '../core/model/lookup.ts';
import type { LabNode } from '../core/model/node.ts';
import type { RealServer, VirtualService } from '../core/model/service.ts';
import { FTP_FILE, ftpApp, VSFTPD_CONF } from '../nodes/apps/ftp.ts';
import { httpApp, NGINX_CONF } from '../nodes/apps/http.ts';
import { getAppServer, getServiceApp } from '../nodes/apps/index.ts';
import { HOST_KERNEL } from '../nodes/kernels/index.ts';
import { runsFrr } from '../programs/frr/domain.ts';

/** IDs of user-provided containers, keyed by the node that each one replaces. */
export type ContainersByNode = Readonly<Record<string, string>>;

/**
 * Replaces real servers or clients with user-provided containers. lvslab configures their network from the lab file,
 * and they keep running their own programs.
 * @throws Failure if a node does not exist or cannot be replaced.
 */
export function withContainers(lab: Lab, containers: ContainersByNode): Lab {
  const names = Object.keys(containers);
  if (names.length === 0) return lab;
  for (const name of names) {
    const node = lab.nodes.find((n) => n.name === name);
    if (!node) throw createNoNodeFailure(lab, name);
    const reason = explainIrreplaceableNode(lab, node);
    if (reason !== undefined)
      throw usageError(
        'node-not-replaceable',
        `cannot replace ${name} of lab "${lab.name}" with a container: ${reason}`,
        'a container can only replace a real server or client that has nothing but interfaces, addresses and routes',
      );
  }
  const nodes = lab.nodes.map((n) => {
    const id = Object.hasOwn(containers, n.name) ? containers[n.name] : undefined;
    return id === undefined ? n : { ...renameInterfaces(n), container: { id }, kernel: HOST_KERNEL };
  });
  return { ...lab, nodes, services: lab.services.map((service) => markCustomServers(service, nodes)) };
}

/** Sets `hasCustomServers` if a real server runs the user's container, program or site. */
export function markCustomServers(service: VirtualService, nodes: readonly LabNode[]): VirtualService {
  const server = getAppServer(getServiceApp(service));
  const hasOwnSite = ({ files }: LabNode) =>
    (server === httpApp && NGINX_CONF in files) || (server === ftpApp && VSFTPD_CONF in files);
  const isCustom = service.realServers.some(({ node: name, port }) => {
    const node = findByName(nodes, name);
    return node && (node.container || node.isBlank || hasOwnSite(node) || hasOwnServer(node, service.protocol, port));
  });
  if (!isCustom) return service;
  // With a vsftpd.conf of the user's, anonymous clients still find the built-in file.
  const runsBuiltInFtp = ({ node: name, port }: RealServer) =>
    nodes.some((n) => n.name === name && !n.container && !n.isBlank && !hasOwnServer(n, 'tcp', port));
  const hasBuiltInFile = server === ftpApp && !service.ftp?.user && service.realServers.every(runsBuiltInFtp);
  return { ...service, hasCustomServers: true, ...(hasBuiltInFile && { ftp: { path: FTP_FILE, ...service.ftp } }) };
}

/** Returns a clause that explains why a container cannot replace the node, or undefined if it can. */
export function explainIrreplaceableNode(lab: Lab, node: LabNode): string | undefined {
  if (node.kind === 'director' || node.kind === 'switch') return `it is a ${node.kind}, not a real server or a client`;
  const [device] = node.devices;
  if (device) return `its device ${device.name} would be left behind in the container's network namespace`;
  if (node.setup || node.manual)
    return 'it is configured by a script that may need programs the container does not have';
  if (node.routing ?? runsFrr(lab, node)) return 'it runs a routing daemon';
  return undefined;
}

/** Renames ethN to labN to avoid conflicts with the interfaces that the engine creates. */
function renameInterfaces(node: LabNode): LabNode {
  const rename = (name: string) => name.replace(/^eth(\d+)$/, 'lab$1');
  return {
    ...node,
    interfaces: node.interfaces.map((i) => ({ ...i, name: rename(i.name) })),
    routes: node.routes.map((r) => (r.dev === undefined ? r : { ...r, dev: rename(r.dev) })),
    sysctls: Object.fromEntries(
      Object.entries(node.sysctls).map(([key, value]) => [key.replace(/([./])eth(\d+)([./])/, '$1lab$2$3'), value]),
    ),
  };
}
