import type { PortKind, PortLimit } from '../apps/app.ts';
import { getServiceApp, serverDefinitions, serversByProtocol } from '../apps/index.ts';
import { getRealServerName, getRealServerPorts } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import type { Protocol } from '../model/words.ts';
import type { Resolver } from './resolver.ts';
import type { YamlPath } from './source.ts';

/** A listening port on a node, and where the lab file declares it. */
interface PortClaim {
  readonly port: number;
  readonly word: PortKind;
  readonly on: readonly Protocol[];
  readonly path: YamlPath;
}

/** Reports ports of a node on which two servers would listen, duplicates, and more ports than a server supports. */
export function validateNodePorts(resolver: Resolver, node: LabNode, services: readonly Service[]): void {
  const path = ['nodes', node.name, 'serve'];
  const serveClaims = node.serve.map(
    ({ port, protocol }, i): PortClaim => ({
      port,
      word: protocol,
      on: serversByProtocol[protocol].transports,
      path: [...path, i],
    }),
  );
  for (const [i, claim] of serveClaims.entries()) {
    const first = serveClaims.findIndex((c) => c.port === claim.port && c.word === claim.word);
    if (first < i) resolver.wrong(claim.path, `${claim.port}/${claim.word} is listed twice`);
  }
  const serviceClaims = services.flatMap((s) => {
    const app = getServiceApp(s);
    return s.reals
      .filter((realServer) => realServer.node === node.name && app.program !== undefined)
      .flatMap((realServer) =>
        getRealServerPorts(s, realServer).map(
          (port): PortClaim => ({
            port,
            word: app.word,
            on: [s.protocol],
            path: ['services', s.name, 'reals', getRealServerName(realServer)],
          }),
        ),
      );
  });
  const claims = [...serviceClaims, ...serveClaims];
  reportConflicts(resolver, node.name, claims);
  for (const limit of serverDefinitions.flatMap((server) => server.bounds))
    validatePortLimit(resolver, node.name, claims, limit);
}

function validatePortLimit(resolver: Resolver, node: string, claims: readonly PortClaim[], limit: PortLimit): void {
  if ('alone' in limit) {
    validateSinglePort(resolver, node, claims, limit.alone, limit.called);
    return;
  }
  const ports = new Set(claims.filter((c) => limit.words.includes(c.word)).map((c) => `${c.word} ${c.port}`)).size;
  if (ports > limit.most)
    resolver.wrong(
      ['nodes', node, 'serve'],
      `"${node}" serves ${ports} ${limit.called} ports; the maximum is ${limit.most}`,
      'key',
    );
}

function reportConflicts(resolver: Resolver, node: string, claims: readonly PortClaim[]): void {
  for (const [i, claim] of claims.entries()) {
    const other = claims
      .slice(0, i)
      .find((c) => c.port === claim.port && c.word !== claim.word && c.on.some((t) => claim.on.includes(t)));
    if (other)
      resolver.wrong(claim.path, `${claim.word} and ${other.word} both need port ${claim.port} of "${node}"`, 'value', {
        message: `${other.word} is declared here`,
        path: other.path,
      });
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
  const [first, ...rest] = claims.filter((c) => c.word === protocol);
  const second = rest.find((c) => c.port !== first?.port);
  if (first && second)
    resolver.wrong(second.path, `"${node}" can run only ${description}; it already uses port ${first.port}`, 'value', {
      message: `${first.port} is declared here`,
      path: first.path,
    });
}
