// The server that stands in for those that the user's files name. See images/node/src/responder.

import { getNodeAddresses } from '../../core/model/lookup.ts';
import type { LabNode, Page, StandInPort } from '../../core/model/node.ts';
import { groupBy } from '../../core/util/lists.ts';
import { mergeNodeConfigs, type NodeConfig, renderLines } from '../base/node-config.ts';
import type { ServerDefinition, ServerPort } from './app.ts';

export const RESPONDER = 'responder';

/** RFC 5321, section 4.2. */
export const SMTP_GREETING = '220 lvslab ESMTP\r\n';

/** Long enough for a client's request to pass a proxy, and shorter than the timeout of most health checks. */
export const GREETING_DELAY_MS = 200;

/** Serves the stand-ins of a node that have no program of their own, and the ports of the servers that it replaces. */
export const responderServer: ServerDefinition = {
  transports: ['tcp'],
  portLimits: [],
  buildConfig(node, ports) {
    const shared = (node.standIns ?? []).filter(({ program }) => !program);
    const replaced = ports.map(({ port, portKind }): StandInPort => {
      if (portKind !== 'smtp') return { port };
      const isShared = ports.some((other) => other.port === port && other.portKind !== 'smtp');
      return { port, greeting: SMTP_GREETING, greetingDelayMs: isShared ? GREETING_DELAY_MS : 0 };
    });
    return buildProcess(node, node.responder ?? RESPONDER, [...shared, ...replaced], []);
  },
};

/** Configures the stand-ins that have a program of their own. Those that start last wait for the programs in `after`. */
export function buildSeparateResponders(node: LabNode, after: readonly string[]): NodeConfig {
  const groups = [...groupBy(node.standIns ?? [], ({ program }) => program)];
  return mergeNodeConfigs(
    groups.map(([name, own]) => (name ? buildProcess(node, name, own, own[0].startsLast ? after : []) : {})),
  );
}

/** A server of a pool, and the ports of its virtual services. */
interface PooledServer {
  readonly server: LabNode;
  readonly ports: readonly ServerPort[];
}

/** Configures one process that is all servers of a pool. It knows each by the endpoint on which it accepts a connection. */
export function buildPooledResponder(pool: LabNode, servers: readonly PooledServer[]): Partial<NodeConfig> {
  const endpoints = servers.flatMap((pooled) =>
    listPooledEndpoints(pooled).map((standIn) => ({ server: pooled.server, standIn })),
  );
  const rules = endpoints.flatMap(({ server, standIn }) => listPooledRules(server, standIn));
  const standIns = endpoints.map(({ standIn }) => standIn);
  return buildProcess(pool, RESPONDER, standIns, [], rules);
}

/** A server has all its ports on its own addresses, for health checks, and those of DR and TUN services on their VIPs. */
function listPooledEndpoints({ server, ports }: PooledServer): readonly StandInPort[] {
  const standIns = [...(server.standIns ?? []), ...ports.map(({ port }) => ({ port }))];
  const own = standIns.flatMap((standIn) => getNodeAddresses(server).map((address) => ({ ...standIn, address })));
  const shared = ports.flatMap(({ port, addresses }) =>
    addresses.map((address) => ({ ...standIns.find((one) => one.port === port), port, address })),
  );
  return [...own, ...shared] as StandInPort[];
}

/** Lists the rules that apply to all of a separate server, for one endpoint of a pooled one. */
function listPooledRules({ name, pages = [], pageTexts = [] }: LabNode, { address = '', port = 0 }: StandInPort) {
  const ownPages = pages.filter((page) => (page.address ?? address) === address && (page.port ?? port) === port);
  return [
    ['server', address, port, name],
    ...ownPages.map((page, index) => buildPageRule({ ...page, address, port }, index)),
    ...pageTexts.map((text) => ['text', address, port, toBytes(text)]),
  ];
}

function buildProcess(
  node: LabNode,
  name: string,
  standIns: readonly StandInPort[],
  after: readonly string[],
  pooledRules: readonly Rule[] = [],
) {
  if (!standIns[0]) return {};
  const { pages = [], pageTexts = [] } = node;
  const path = `/lab/responder/${name}`;
  const rules = [
    ...pooledRules,
    ...pages.map(buildPageRule),
    ...pageTexts.map((text) => ['text', '', '', toBytes(text)]),
    ...standIns.flatMap(listStandInRules),
  ];
  const wildcardPorts = new Set(standIns.filter(({ address }) => !address).map(({ port }) => port));
  const isCovered = ({ port, address }: StandInPort) => address && wildcardPorts.has(port);
  const listeners = standIns
    .filter((standIn) => !isCovered(standIn))
    .map(({ port, address, socket }) => socket ?? `${port}${address ? `@${address}` : ''}`);
  return {
    capabilities: ['NET_BIND_SERVICE'],
    files: {
      [path]: renderLines([...new Set(rules.map((fields) => fields.map(encodeField).join('\t')))]),
      ...buildPageFiles(node),
    },
    programs: {
      [name]: {
        command: [RESPONDER, '-r', path, node.name, ...new Set(listeners)],
        ready: [...new Set(standIns.map(({ port, socket }) => socket ?? `tcp:${port}`))],
        after,
      },
    },
  } satisfies Partial<NodeConfig>;
}

/** Returns the files of the pages that have their content in one. */
export function buildPageFiles({ pages = [] }: LabNode): NodeConfig['files'] {
  const files = pages.flatMap(({ content }, i) =>
    typeof content === 'string' ? [] : [[`/lab/www/${i}`, { ...content, mode: 0o644 }]],
  );
  return Object.fromEntries(files);
}

/** For the format of rules, see images/node/src/responder/rules.h. */
type Rule = readonly (string | number)[];

function buildPageRule({ path, status, content, address = '', port, host = '', headers }: Page, index: number): Rule {
  const isText = typeof content === 'string';
  const isRedirect = status >= 300 && status < 400;
  const location = isText && /^[!-~]+$/.test(content) ? content : '/json';
  const allHeaders = { ...(isRedirect && { location }), ...headers };
  const lines = Object.entries(allHeaders).map(([name, value]) => `${name}: ${value}\r\n`);
  const texts = [host, path, `${status}`, lines.join(''), isText ? content : `/lab/www/${index}`];
  return [isText ? 'page' : 'file', address, port ?? '', ...texts.map(toBytes)];
}

function listStandInRules(standIn: StandInPort): readonly Rule[] {
  const { greeting, greetingDelayMs = GREETING_DELAY_MS, dialogue = [], mailbox, certificateName } = standIn;
  const scope = [standIn.socket ?? standIn.address ?? '', standIn.port ?? ''];
  return [
    ...(greeting ? [['greeting', ...scope, greeting, greetingDelayMs]] : []),
    ...dialogue.map(({ request, response, isLast }) => ['reply', ...scope, request, response, isLast ? 'close' : '']),
    ...(certificateName ? [['name', ...scope, certificateName]] : []),
    ...(mailbox ? [['mailbox', ...scope, mailbox]] : []),
  ];
}

/** Returns a string with one character for each byte of a text in UTF-8. */
export function toBytes(text: string): string {
  return Buffer.from(text).toString('latin1');
}

function encodeField(field: string | number): string {
  return `${field}`.replace(/[^ -$&-~]/g, (byte) => `%${byte.charCodeAt(0).toString(16).padStart(2, '0')}`);
}
