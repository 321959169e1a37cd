// Observes a lab with curl and tshark. Imports nothing from src, so that it cannot share a bug with the evaluators.
import { $ } from 'zx';
import { CLIENTS, SERVICES } from './generate.mjs';

const [CLIENT, VIP] = [CLIENTS.client, SERVICES.web.vip];
/** One round of the scheduler at the largest generated weights. */
const REQUEST_COUNT = 25;
/** A client gives up on a connection after this time. */
const TIMEOUT_SECONDS = 0.8;
/** Leaves time for path MTU discovery. */
const LARGE_TIMEOUT_SECONDS = 5;

/**
 * Lists the clients and services for which a plain curl fails. It starts with empty neighbour caches, and sends requests
 * that need full-size packets in both directions.
 */
export async function findFailures(lab) {
  const exec = (node, script) => $`bin/lab exec ${lab} ${node} -- sh -c ${script}`;
  const curls = Object.entries(SERVICES).map(
    ([name, { vip, port }]) =>
      `curl -fs --fail-early -m ${LARGE_TIMEOUT_SECONDS} -H Connection:close -H "X-Padding: $(printf %03000d 0)" 'http://${vip}:${port}/big?[1-${REQUEST_COUNT}]' > /dev/null || echo ${name}`,
  );
  await exec('router', 'ip neigh flush all');
  const results = Object.keys(CLIENTS).map(async (client) =>
    (await exec(client, ['ip neigh flush all', ...curls].join('\n'))).lines().map((name) => `${name} from ${client}`),
  );
  return (await Promise.all(results)).flat();
}

/**
 * Reads the connections that the client opened between two times (seconds since the epoch). Returns how many got no
 * response, and the time from the first of them to the first success after the last: Infinity if there is none.
 */
export async function readOutage(pcap, from, to) {
  const filter = `!icmp && ip.addr == ${CLIENT} && ip.addr == ${VIP} && (tcp.flags == 0x002 || (tcp.srcport == 80 && tcp.len > 0))`;
  const fields = ['frame.time_epoch', 'tcp.stream', 'tcp.len'].flatMap((field) => ['-e', field]);
  const connections = new Map();
  for (const line of (await $`tshark -nr ${pcap} -Y ${filter} -T fields ${fields}`.quiet()).lines()) {
    const [time, stream, length] = line.split('\t').map(Number);
    const connection = connections.get(stream);
    if (!connection && length === 0) connections.set(stream, { time, ok: false });
    if (connection && length > 0 && time - connection.time <= TIMEOUT_SECONDS) connection.ok = true;
  }
  const opened = [...connections.values()].filter(({ time }) => time >= from && time < to);
  const lost = opened.filter(({ ok }) => !ok);
  if (lost.length === 0) return { lost: 0, outageMs: 0 };
  const recovery = opened.find(({ time }) => time > lost.at(-1).time);
  return { lost: lost.length, outageMs: recovery ? 1000 * (recovery.time - lost[0].time) : Infinity };
}
