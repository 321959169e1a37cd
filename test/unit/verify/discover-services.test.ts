import { expect, it } from 'vitest';
import { getService } from '../../../src/core/model/lookup.ts';
import type { LabExecutor } from '../../../src/deploy/lab-executor.ts';
import { discoverServices } from '../../../src/verify/actions/discover-services.ts';
import { parseListeners } from '../../../src/verify/analysis/sockets.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';

const [VIP, VIP6] = ['10.0.0.100', 'fd00::100'];
const line = (protocol: string, local: string, program = 'haproxy') =>
  `${protocol}   ${protocol === 'tcp' ? 'LISTEN' : 'UNCONN'} 0      4096   ${local}   0.0.0.0:*    users:(("${program}",pid=9,fd=7))`;

it.each([
  ['0.0.0.0:80', VIP, true],
  ['0.0.0.0:80', VIP6, false],
  ['*:80', VIP, true],
  ['*:80', VIP6, true],
  ['[::]:80', VIP, false],
  ['[::]:80', VIP6, true],
  ['10.0.0.100:80', VIP, true],
  ['10.0.0.100%eth0:80', VIP, true],
  ['[fd00::100]:80', VIP6, true],
  ['[fd00::100]%eth0:80', VIP6, true],
  ['127.0.0.1:80', VIP, false],
])('a socket on %s serves %s: %s', (local, vip, servesVip) =>
  expect(parseListeners(line('tcp', local), vip)).toMatchObject([{ protocol: 'tcp', port: 80, servesVip }]),
);

it('lists neither routing daemons nor other output', () =>
  expect(
    parseListeners(
      [line('tcp', '*:179', 'bgpd'), 'Cannot open netlink socket', line('udp', '*:53', 'named'), ''].join('\n'),
      VIP,
    ),
  ).toMatchObject([{ protocol: 'udp', port: 53, servesVip: true }]));

const lab = labFromYaml(`lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, lan: 10.0.0.1 }
  rs1: { kind: realserver, lan: 10.0.0.2 }
services:
  ssh: { vip: 10.0.0.100, port: 22, mode: dr, reals: { rs1: 1 } }
`);

/** Discovers a server that greets after `greetingMs`, whatever it is sent, and speaks neither TLS nor HTTP. */
async function discoverGreeter(greetingMs: number) {
  const run = async (_: string, command: readonly string[]) => {
    const timeoutMs = Number(command[command.indexOf('-t') + 1]);
    const responds = command.includes('-c') || (!command.includes('-g') && timeoutMs >= greetingMs);
    const request = { port: 40_000, source: '10.0.0.9', bytes: 20, unsent: 0, server: '', digest: 0, hasText: false };
    return JSON.stringify({ ...request, status: responds ? 200 : 0, ms: Math.min(greetingMs, timeoutMs), answer: '' });
  };
  const clock = { pollUntil: (poll: () => Promise<unknown>) => poll() };
  const service = { ...getService(lab, 'ssh'), hasCustomServers: true, needsDetection: true } as const;
  const executor = { lab: { ...lab, services: [service] }, run, clock } as unknown as LabExecutor;
  return getService(await discoverServices(executor), 'ssh');
}

it.each([60, 600])('takes a greeting after %d ms for a banner, and keeps its latency', async (latencyMs) =>
  expect(await discoverGreeter(latencyMs)).toMatchObject({ app: 'banner', latencyMs }),
);
