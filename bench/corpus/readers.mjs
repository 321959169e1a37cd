// Compares what lvslab has read in a set-up's files with what the running directors have, as iproute2 and ipvsadm show it.
import { setTimeout } from 'node:timers/promises';
import { gunzipSync } from 'node:zlib';
import { $ } from 'zx';
import { LAB_NAME, runLab } from './lab.mjs';
import { findFirstError } from './obstacles.mjs';
import { findRejection } from './plain-programs.mjs';

/** For VRRP to choose a master, with the longest `advert_int` that is common. */
const SETTLE_TIMEOUT_MS = 20_000;
const POLL_INTERVAL_MS = 1000;

/** The default of `net.ipv4.ip_local_port_range`. */
const FIRST_EPHEMERAL_PORT = 32768;

/** By the tag of a set-up: the names of the processes, of which one must run. */
const PROCESS_NAMES = {
  bird: ['bird', 'bird6'],
  frr: ['zebra'],
  haproxy: ['haproxy'],
  keepalived: ['keepalived'],
  ldirectord: ['ldirectord'],
  nginx: ['nginx'],
};

/** Prints one fact on each line, after a word for its kind. */
const READ_NODE = `
cat /proc/[0-9]*/comm | sed 's/^/process /'
ip -o address show scope global | sed 's/^/address /'
ipvsadm --save --numeric | sed -n 's/^-A /service /p'
ss --no-header --listening --numeric --tcp --udp --processes | sed 's/^/socket /'
nft list tables
`;

async function readModel() {
  const format = '{{index .Config.Labels "lvslab.definition"}}';
  const label = await $({ quiet: true })`docker inspect --format ${format} lvslab.${LAB_NAME}`;
  return JSON.parse(gunzipSync(Buffer.from(label.stdout, 'base64'))).lab;
}

/** Takes `10.0.0.1:80`, `[fd00::1]:80` or `*:80`. */
function parseEndpoint(text) {
  const [, address, port] = /^\[?(.*?)\]?(?:%\S+)?:(\d+)$/.exec(text);
  return { address, port: Number(port) };
}

function formatService(protocol, address, port) {
  return `${protocol} ${address.includes(':') ? `[${address}]` : address}:${port}`;
}

/** Takes a line of `ipvsadm --save` without `-A`. */
function parseService(line) {
  const [flag, name] = line.split(' ');
  if (flag === '-f') return `fwm ${name}`;
  const { address, port } = parseEndpoint(name);
  return formatService({ '-t': 'tcp', '-u': 'udp' }[flag] ?? 'sctp', address, port);
}

/** ss lists the socket from which a proxy sends its log or its DNS queries as listening too. */
function isClientSocket({ protocol, port }) {
  return protocol === 'udp' && port >= FIRST_EPHEMERAL_PORT;
}

/** Returns what the directors have together. */
async function readDirectors(setUp, lab) {
  const lines = [];
  for (const { name } of lab.nodes.filter(({ kind }) => kind === 'director')) {
    const result = await runLab(setUp, 'exec', LAB_NAME, name, '--', 'sh', '-c', READ_NODE);
    lines.push(...result.stdout.split('\n'));
  }
  const select = (kind) => lines.flatMap((line) => (line.startsWith(`${kind} `) ? line.slice(kind.length + 1) : []));
  const givenProcesses = setUp.tags.flatMap((tag) => PROCESS_NAMES[tag] ?? []);
  const isProxySocket = (line) =>
    ['haproxy', 'nginx'].some((name) => givenProcesses.includes(name) && line.includes(`"${name}"`));
  return {
    processes: select('process'),
    addresses: select('address').map((line) => /inet6? ([^/ ]+)/.exec(line)[1]),
    services: select('service').map(parseService),
    listeners: select('socket')
      .filter(isProxySocket)
      .map((line) => line.split(/\s+/))
      .map(([protocol, , , , local]) => ({ protocol, ...parseEndpoint(local) }))
      .filter((socket) => !isClientSocket(socket)),
    tables: select('table'),
  };
}

function listModelServices(lab) {
  return lab.services.map(({ protocol, vip, port, entry }) =>
    entry?.kind === 'mark' ? `fwm ${entry.mark}` : formatService(protocol, vip, entry ? 0 : port),
  );
}

/** Lists the addresses that the lab has given to the nodes, or expects a program to add. */
function listModelAddresses(lab) {
  const links = lab.nodes.flatMap(({ interfaces, devices }) => [...interfaces, ...devices]);
  const loopbacks = lab.nodes.flatMap((node) => node.declaredLoopbacks ?? []);
  const hostAddresses = [...links, ...lab.vrrp].flatMap(({ addresses = [] }) => addresses);
  return [
    ...[...hostAddresses, ...loopbacks].map(({ address }) => address),
    ...lab.nodes.flatMap((node) => [...(node.loopbacks ?? []), ...(node.claimedVips ?? [])]),
    ...lab.nodes.flatMap(({ preparation = [] }) => preparation.flatMap((command) => command.split(/[\s/']+/))),
    ...[...lab.services, ...(lab.blackBoxServices ?? [])].map(({ vip }) => vip),
    ...(lab.bgp ?? []).flatMap(({ sessions = [] }) => sessions.map(({ directorAddress }) => directorAddress)),
  ];
}

/** Returns whether a finding or a caveat names an address, a service or a port. */
function isNamed({ findings = [], caveats = {} }, name) {
  const texts = [...findings.flatMap(({ subject, actual }) => [subject, actual]), ...Object.values(caveats).flat()];
  const escaped = String(name).replace(/[.[\]]/g, '\\$&');
  const pattern = new RegExp(`(?<![\\w.])${escaped}(?!\\w)`);
  return texts.some((text) => pattern.test(text));
}

/** Lists what the model expects and the directors lack. That may change while they start. */
function listMissing(lab, actual) {
  const vips = lab.vrrp.flatMap(({ addresses }) => addresses.map(({ address }) => address));
  const missingVips = vips.filter((vip) => !actual.addresses.includes(vip));
  const missingServices = listModelServices(lab).filter((service) => !actual.services.includes(service));
  return [
    ...missingVips.map((vip) => `the model has VIP ${vip}, but no director has it`),
    ...missingServices.map((service) => `the model has service ${service}, but no table has it`),
  ];
}

/** Lists what the directors have, and the lab neither tests nor names. */
function listUnknown(lab, actual) {
  const addresses = listModelAddresses(lab);
  const services = [...listModelServices(lab), ...(lab.untestedServices ?? [])];
  const isTested = ({ protocol, port }) =>
    [...lab.services, ...(lab.blackBoxServices ?? [])].some((s) => s.protocol === protocol && s.port === port);
  const unknownAddresses = actual.addresses.filter((address) => !addresses.includes(address) && !isNamed(lab, address));
  const unknownServices = actual.services.filter((service) => !services.includes(service) && !isNamed(lab, service));
  const unknownListeners = actual.listeners.filter((listener) => !isTested(listener) && !isNamed(lab, listener.port));
  return [
    ...unknownAddresses.map((address) => `a director has ${address}, which the lab does not know`),
    ...unknownServices.map((service) => `a table has ${service}, which is neither tested nor named`),
    ...unknownListeners.map(
      ({ protocol, address, port }) =>
        `${formatService(protocol, address, port)} listens, but is neither tested nor named`,
    ),
  ];
}

function listStoppedPrograms({ tags }, actual) {
  const isRunning = (tag) => PROCESS_NAMES[tag]?.some((name) => actual.processes.includes(name)) ?? true;
  const stopped = tags.filter((tag) => !isRunning(tag)).map((tag) => `${tag} does not run`);
  const lacksRules = tags.includes('nftables') && actual.tables.length === 0;
  return lacksRules ? [...stopped, 'the rules are not loaded'] : stopped;
}

/** Returns `{ stopped, differences }`, each a list of messages. */
async function inspectRunningLab(setUp) {
  const lab = await readModel();
  const deadline = Date.now() + SETTLE_TIMEOUT_MS;
  let actual = await readDirectors(setUp, lab);
  while (listMissing(lab, actual).length > 0 && Date.now() < deadline) {
    await setTimeout(POLL_INTERVAL_MS);
    actual = await readDirectors(setUp, lab);
  }
  const differences = [...listMissing(lab, actual), ...listUnknown(lab, actual)];
  return { stopped: listStoppedPrograms(setUp, actual), differences };
}

/** Starts a set-up and compares it with its model. Returns `{ outcome, obstacle, output }`. */
export async function compareWithRunningNodes(setUp) {
  try {
    const start = await runLab(setUp, 'up', ...setUp.arguments, '--name', LAB_NAME, '--no-wait');
    const refusal = { stopped: [findFirstError(start.text())], differences: [] };
    const { stopped, differences } = start.ok ? await inspectRunningLab(setUp) : refusal;
    const output = [start.text(), ...stopped, ...differences].join('\n');
    if (stopped.length === 0)
      return { outcome: differences.length === 0 ? 'same' : 'different', obstacle: differences[0], output };
    const rejection = await findRejection(setUp);
    if (rejection === undefined) return { outcome: 'not started', obstacle: stopped[0], output };
    return { outcome: 'rejected by the program', output: `${output}\n\nThe plain program says:\n${rejection}` };
  } finally {
    await runLab(setUp, 'down', LAB_NAME);
  }
}
