// Compares the statements of two directors.

import type { SourceDifference } from '../../core/model/coverage.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors, getNode, getNodeAddresses, isDirector } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { FileFinding, Supply } from '../../core/model/user-files.ts';
import { substituteNames } from '../../core/text/output-diff.ts';
import { groupBy } from '../../core/util/lists.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import type { Block, ConfigStatement } from '../../programs/common/statements.ts';

/** A block of one director. */
export interface NodeBlock {
  readonly node: string;
  readonly block: Block;
}

/** Matches the statements that rank or name a director. */
const IDENTITY = /^(priority|state|hostname|node|localpeer|description|lvs_id|((bgp|ospf6?) )?router[ _-]id) /;

/** Returns a function that gives the names and addresses of all directors one spelling. */
export function createAnonymizer(nodes: readonly LabNode[]): (text: string) => string {
  const words = getDirectors({ nodes }).flatMap((node) => [node.name, ...getNodeAddresses(node)]);
  const names = Object.fromEntries(words.map((word) => [word, 'DIRECTOR']));
  return (text) => substituteNames(text, names);
}

/** Reads a file without nesting: each line that is no comment is a statement. Packet counters are left out. */
export function parseLines(file: string, text: string): Block {
  return text.split('\n').flatMap((line, i) => {
    const tokens = line.replace(/^\s*!.*|(^|\s)#.*|\[\d+:\d+\]|packets \d+ bytes \d+/g, '').match(/\S+/g);
    return tokens ? { tokens, location: { file, line: i + 1 } } : [];
  });
}

/** Pairs the statements that have the same key. Each kind of key gets those that the earlier ones have left. */
function pairStatements(ours: Block, theirs: Block, ...keys: ((statement: ConfigStatement) => unknown)[]) {
  const pairs = new Map<ConfigStatement, ConfigStatement>();
  const unpaired = new Set(theirs);
  for (const getKey of keys) {
    const candidates = groupBy(unpaired, getKey);
    for (const statement of ours.filter((one) => !pairs.has(one))) {
      const partner = candidates.get(getKey(statement))?.shift();
      if (partner && unpaired.delete(partner)) pairs.set(statement, partner);
    }
  }
  return { pairs, unpaired };
}

/** Lists the statements that are missing, different or in another order. A different one is listed for `other` only. */
export function compareBlocks(
  first: NodeBlock,
  other: NodeBlock,
  anonymize: (text: string) => string,
): readonly SourceDifference[] {
  const select = (block: Block = []) => block.filter(({ tokens }) => !IDENTITY.test(tokens.join(' ')));
  const getHead = ({ tokens }: ConfigStatement) => anonymize(tokens.join(' '));
  const getWhole = (statement: ConfigStatement): string =>
    `${getHead(statement)}{${select(statement.block).map(getWhole).join('\n')}}`;
  const describe = ({ node }: NodeBlock, { location }: ConfigStatement, text: string) => ({ node, ...location, text });
  const compare = (ours: Block, theirs: Block): readonly SourceDifference[] => {
    const { pairs, unpaired } = pairStatements(ours, theirs, getWhole, getHead, ({ tokens }) => tokens[0]);
    const order = theirs.filter((statement) => !unpaired.has(statement));
    const moved = ours.flatMap((one) => pairs.get(one) ?? []).find((partner, i) => partner !== order[i]);
    return [
      ...ours.flatMap((statement) => {
        const partner = pairs.get(statement);
        if (!partner) return describe(first, statement, `is missing on ${other.node}`);
        const inner = compare(select(statement.block), select(partner.block));
        const text = `differs from line ${statement.location.line} on ${first.node}`;
        return getHead(partner) === getHead(statement) ? inner : [describe(other, partner, text), ...inner];
      }),
      ...[...unpaired].map((statement) => describe(other, statement, `is missing on ${first.node}`)),
      ...(moved ? [describe(other, moved, `comes earlier on ${first.node}`)] : []),
    ];
  };
  return compare(select(first.block), select(other.block));
}

/** Finds the local ports that a script needs and only some directors' proxies have. A stand-in there would hide a typo. */
export function findMissingListeners(lab: Lab, supplies: readonly Supply[]): readonly FileFinding[] {
  const proxies = (lab.proxyObservations ?? []).filter(({ node }) => isDirector(lab, node));
  return supplies.flatMap((supply): FileFinding | [] => {
    if (supply.kind !== 'port' || supply.address) return [];
    const owners = proxies.filter(({ listeners }) =>
      listeners.some((l) => l.protocol === 'tcp' && l.port === supply.port),
    );
    const lacking = proxies.find((proxy) => proxy.program === owners[0]?.program && !owners.includes(proxy));
    if (!lacking) return findMistypedPort(lab, supply.port) ?? [];
    const actual = `a script connects to it, and ${lacking.program} listens there on ${owners[0]?.node} but not on ${lacking.node}; give both the same listener`;
    return { id: 'files.match', subject: `port ${supply.port}`, verdict: 'failed', actual, node: lacking.node };
  });
}

/** Finds a tracker that asks a port without a listener, where its counterpart on a peer asks the proxy. */
function findMistypedPort(lab: Lab, port: number): FileFinding | undefined {
  const trackers = (lab.scripts ?? []).flatMap(({ role, node, name, argv }) => {
    const text = argv.map((word) => `${word} ${readFileText(getNode(lab, node).files[word])}`).join(' ');
    return role === 'tracker' ? { node, name, numbers: (text.match(/\d+/g) ?? []).map(Number) } : [];
  });
  const own = trackers.find(({ numbers }) => numbers.includes(port));
  const peer = trackers.find(({ name, numbers }) => name === own?.name && !numbers.includes(port));
  const proxy = lab.proxyObservations?.find(({ node }) => node === peer?.node);
  const meant = proxy?.listeners.find((listener) => peer?.numbers.includes(listener.port));
  if (!own || !proxy || !meant) return undefined;
  const actual = `the tracker ${own.name} on ${own.node} connects to it, but ${proxy.program} does not listen there; that on ${proxy.node} uses port ${meant.port}`;
  return { id: 'files.match', subject: `port ${port}`, verdict: 'failed', actual, node: own.node };
}
