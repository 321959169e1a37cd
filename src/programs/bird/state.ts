import { sum } from '../../core/util/lists.ts';
import type { OspfInterfaceState, RoutingQuery, SessionState } from '../common/routing-state.ts';

/** Returns the value of a line such as `  BGP state:  Established`. */
function readField(block: string, name: string): string | undefined {
  return new RegExp(`^\\s+${name}:\\s+(.*\\S)`, 'm').exec(block)?.[1];
}

function readNumber(block: string, name: string): number | undefined {
  return Number(readField(block, name)) || undefined;
}

function parseSession(block: string): readonly SessionState[] {
  const peer = readField(block, 'Neighbor address')?.replace(/%.*/, '');
  if (peer === undefined) return [];
  const state = readField(block, 'BGP state');
  // The time that is left, and the agreed time in seconds, such as `12.345/30`.
  const holdTime = readField(block, 'Hold timer')?.split('/')[1];
  const readPolicy = (field: string, keyword: 'import' | 'export') => {
    const name = readField(block, field) ?? 'ACCEPT';
    const count = Number(new RegExp(`(\\d+) ${keyword}ed`).exec(block)?.[1] ?? 0);
    if (name === 'ACCEPT') return { count };
    return { count, filter: name === 'REJECT' || name === '(unnamed)' ? keyword : name };
  };
  // The columns are: received, rejected, filtered, ignored and accepted. Each channel has a row.
  const updates = [...block.matchAll(/^\s+Import updates:\s+\d+\s+\d+\s+(\d+)/gm)];
  const filteredCount = updates.length > 0 ? sum(updates.map(([, count]) => Number(count))) : undefined;
  return [
    {
      peer,
      localAs: readNumber(block, 'Local AS'),
      remoteAs: readNumber(block, 'Neighbor AS'),
      isEstablished: state === 'Established',
      holdTimeMs: holdTime === undefined ? undefined : 1000 * Number(holdTime),
      status: [state, readField(block, 'Last error')].filter(Boolean).join(', '),
      inbound: { ...readPolicy('Input filter', 'import'), filteredCount },
      outbound: readPolicy('Output filter', 'export'),
    },
  ];
}

function parseOspfInterface(block: string, neighbours: string): readonly OspfInterfaceState[] {
  const name = /^Interface (\S+)/.exec(block)?.[1];
  if (name === undefined) return [];
  const area = readField(block, 'Area')?.split(' ')[0];
  const type = readField(block, 'Type');
  const network = type === 'ptp' ? 'point-to-point' : type;
  const settings = { area, hello: readNumber(block, 'Hello timer'), dead: readNumber(block, 'Dead timer'), network };
  const isAdjacent = neighbours.split('\n').some((line) => line.includes('Full/') && line.split(/\s+/).includes(name));
  return [{ name, isPassive: block.includes('(stub)'), isAdjacent, settings }];
}

/** `show route` searches only the default tables, so it cannot show that a session with another one lacks a route. */
function exportsFromOtherTable(protocols: string): boolean {
  const sessions = protocols.split(/^(?=\S)/m).filter((block) => readField(block, 'BGP state') !== undefined);
  return sessions.some((block) => /^\s+Table:\s+(?!master[46]?$)\S/m.test(block));
}

export const BIRD_QUERY: RoutingQuery = {
  listCommands: (address) =>
    ['protocols all', `route for ${address}`, 'ospf interface', 'ospf neighbors'].map(
      (topic) => `timeout 2 birdc show ${topic}`,
    ),
  parse: ([protocols = '', route = '', ospf = '', neighbours = '']) => ({
    sessions: protocols.split(/^(?=\S)/m).flatMap(parseSession),
    ospfInterfaces: ospf.split(/^(?=\S)/m).flatMap((block) => parseOspfInterface(block, neighbours)),
    hasRoute: /^[\da-f.:]+\/[1-9]/m.test(route) || exportsFromOtherTable(protocols),
    // A star marks the preferred route.
    gateway: /\] \*.*\n\s+via (\S+)/.exec(route)?.[1],
  }),
};
