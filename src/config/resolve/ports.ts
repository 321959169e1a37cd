import type { Protocol } from '../../core/model/keywords.ts';
import { getRealServerName, getRealServerPorts } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { VirtualService } from '../../core/model/service.ts';
import type { PortKind, PortLimit } from '../../nodes/apps/app.ts';
import { getServiceApp, serverDefinitions, serversByProtocol } from '../../nodes/apps/index.ts';
import type { YamlPath } from '../source.ts';
import type { Resolver } from './resolver.ts';

/** A listening port on a node, and where the lab file declares it. */
interface PortClaim {
  readonly port: number;
  readonly protocol: PortKind;
  readonly transports: readonly Protocol[];
  readonly path: YamlPath;
}

/** Reports ports of a node on which two servers would listen, duplicates, and more ports than a server supports. */
export function validateNodePorts(resolver: Resolver, node: LabNode, services: readonly VirtualService[]): void {
  const path = ['nodes', node.name, 'serve'];
  const serveClaims = node.serve.map(
    ({ port, protocol }, i): PortClaim => ({
      port,
      protocol,
      transports: serversByProtocol[protocol].transports,
      path: [...path, i],
    }),
  );
  for (const [i, claim] of serveClaims.entries()) {
    const first = serveClaims.findIndex((c) => c.port === claim.port && c.protocol === claim.protocol);
    if (first < i) resolver.reportError(claim.path, `${claim.port}/${claim.protocol} is listed twice`);
  }
  const serviceClaims = services.flatMap((s) => {
    const app = getServiceApp(s);
    return s.realServers
      .filter((realServer) => realServer.node === node.name && app.program !== undefined)
      .flatMap((realServer) =>
        getRealServerPorts(s, realServer).map(
          (port): PortClaim => ({
            port,
            protocol: app.portKind,
            transports: [s.protocol],
            path: ['services', s.name, 'reals', getRealServerName(realServer)],
          }),
        ),
      );
  });
  const claims = [...serviceClaims, ...serveClaims];
  reportConflicts(resolver, node.name, claims);
  for (const limit of serverDefinitions.flatMap((server) => server.portLimits))
    validatePortLimit(resolver, node.name, claims, limit);
}

function validatePortLimit(resolver: Resolver, node: string, claims: readonly PortClaim[], limit: PortLimit): void {
  if ('singlePortKind' in limit) {
    validateSinglePort(resolver, node, claims, limit.singlePortKind, limit.label);
    return;
  }
  const ports = new Set(
    claims.filter((c) => limit.portKinds.includes(c.protocol)).map((c) => `${c.protocol} ${c.port}`),
  ).size;
  if (ports > limit.max)
    resolver.reportError(
      ['nodes', node, 'serve'],
      `"${node}" serves ${ports} ${limit.label} ports; the maximum is ${limit.max}`,
      'key',
    );
}

function reportConflicts(resolver: Resolver, node: string, claims: readonly PortClaim[]): void {
  for (const [i, claim] of claims.entries()) {
    const other = claims
      .slice(0, i)
      .find(
        (c) =>
          c.port === claim.port &&
          c.protocol !== claim.protocol &&
          c.transports.some((t) => claim.transports.includes(t)),
      );
    if (other)
      resolver.reportError(
        claim.path,
        `${claim.protocol} and ${other.protocol} both need port ${claim.port} of "${node}"`,
        'value',
        {
          message: `${other.protocol} is declared here`,
          path: other.path,
        },
      );
  }
}

/** Reports a second port for a server that supports only one per node. */
function validateSinglePort(
  resolver: Resolver,
  node: string,
  claims: readonly PortClaim[],
  protocol: PortKind,
  description: string,
): void {
  const [first, ...rest] = claims.filter((c) => c.protocol === protocol);
  const second = rest.find((c) => c.port !== first?.port);
  if (first && second)
    resolver.reportError(
      second.path,
      `"${node}" can run only ${description}; it already uses port ${first.port}`,
      'value',
      {
        message: `${first.port} is declared here`,
        path: first.path,
      },
    );
}
