import type { PortKind, PortLimit } from '../apps/app.ts';
import { appOf, serverOf, servers } from '../apps/index.ts';
import { realName, servedPorts } from '../model/lookup.ts';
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
export function reportPorts(r: Resolver, node: LabNode, services: readonly Service[]): void {
  const path = ['nodes', node.name, 'serve'];
  const listed = node.serve.map(
    ({ port, protocol }, i): PortClaim => ({
      port,
      word: protocol,
      on: serverOf[protocol].transports,
      path: [...path, i],
    }),
  );
  for (const [i, claim] of listed.entries()) {
    const first = listed.findIndex((c) => c.port === claim.port && c.word === claim.word);
    if (first < i) r.wrong(claim.path, `${claim.port}/${claim.word} is listed twice`);
  }
  const balanced = services.flatMap((s) => {
    const app = appOf(s);
    return s.reals
      .filter((real) => real.node === node.name && app.program !== undefined)
      .flatMap((real) =>
        servedPorts(s, real).map(
          (port): PortClaim => ({
            port,
            word: app.word,
            on: [s.protocol],
            path: ['services', s.name, 'reals', realName(real)],
          }),
        ),
      );
  });
  const claims = [...balanced, ...listed];
  reportClashes(r, node.name, claims);
  for (const bound of servers.flatMap((server) => server.bounds)) reportBound(r, node.name, claims, bound);
}

function reportBound(r: Resolver, node: string, claims: readonly PortClaim[], bound: PortLimit): void {
  if ('alone' in bound) {
    reportSecond(r, node, claims, bound.alone, bound.called);
    return;
  }
  const ports = new Set(claims.filter((c) => bound.words.includes(c.word)).map((c) => `${c.word} ${c.port}`)).size;
  if (ports > bound.most)
    r.wrong(
      ['nodes', node, 'serve'],
      `"${node}" serves ${ports} ${bound.called} ports; the maximum is ${bound.most}`,
      'key',
    );
}

function reportClashes(r: Resolver, node: string, claims: readonly PortClaim[]): void {
  for (const [i, claim] of claims.entries()) {
    const other = claims
      .slice(0, i)
      .find((c) => c.port === claim.port && c.word !== claim.word && c.on.some((t) => claim.on.includes(t)));
    if (other)
      r.wrong(claim.path, `${claim.word} and ${other.word} both need port ${claim.port} of "${node}"`, 'value', {
        message: `${other.word} is declared here`,
        path: other.path,
      });
  }
}

/** Reports a second port for a server that supports only one per node. */
function reportSecond(r: Resolver, node: string, claims: readonly PortClaim[], word: PortKind, what: string): void {
  const [first, ...more] = claims.filter((c) => c.word === word);
  const second = more.find((c) => c.port !== first?.port);
  if (first && second)
    r.wrong(second.path, `"${node}" can run only ${what}; it already uses port ${first.port}`, 'value', {
      message: `${first.port} is declared here`,
      path: first.path,
    });
}
