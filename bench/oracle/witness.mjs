// Observes a lab with curl and tshark. Imports nothing from src, so that it cannot share a bug with the evaluators.
import { $ } from 'zx';
import { CLIENT, VIP } from './generate.mjs';

/** Two rounds of the scheduler at the largest generated weights. */
const REQUEST_COUNT = 50;
/** A client gives up on a connection after this time. */
const TIMEOUT_SECONDS = 0.8;

/** Returns whether every request of a plain curl loop on the client succeeds. */
export async function isServiceUp(lab) {
  const loop = `for i in $(seq ${REQUEST_COUNT}); do curl -fso /dev/null -m ${TIMEOUT_SECONDS} ${VIP} || { echo down; exit; }; done; echo up`;
  return (await $`bin/lab exec ${lab} client -- sh -c ${loop}`).stdout.trim() === 'up';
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
