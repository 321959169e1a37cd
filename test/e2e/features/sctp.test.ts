/**
 * Linux can drop a DATA chunk that arrives during accept(2). Here the real server drops every DATA chunk that follows
 * the handshake, so clients only succeed if they bundle their request with COOKIE ECHO. Such a lab still fails
 * `service.integrity`: see test/variants/forwarding.ts.
 */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { type LabFile, runLabOk, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const NAME = 'sctp-handshake';
const folder = setUpLabSuite(NAME, (name) => name === NAME);
const file = parse(readFileSync('labs/sctp/lab.yaml', 'utf8')) as LabFile;
const rs3 = { ...file.nodes['rs3'], setup: 'drop.sh' };
const path = writeLab(
  folder,
  { ...file, lab: NAME, nodes: { ...file.nodes, rs3 } },
  { 'drop.sh': 'iptables -A INPUT -p sctp --chunk-types only DATA -j DROP' },
);

const runOn = async (node: string, script: string) =>
  (await runLabOk(['exec', NAME, node, '--', 'sh', '-c', script])).stdout;

describe('SCTP clients', () => {
  beforeAll(() => runLabOk(['up', path]).then(() => undefined));
  afterAll(() => runLabOk(['down', NAME]).then(() => undefined));

  it('sends a request with the handshake', async () => {
    expect(await runOn('client', 'request -p 10.20.0.102 3868')).toContain('"status":200');
  });

  it('does not count an upload as acknowledged if the server closes during it', async () => {
    // Protocol 132 is SCTP. The body exceeds the socket buffers, so it cannot arrive before the server closes.
    const server = `socket S, AF_INET, SOCK_STREAM, 132; bind S, pack_sockaddr_in(9000, INADDR_LOOPBACK); listen S, 1;
      exit if fork; alarm 10; accept C, S; sysread C, $_, 4096;
      syswrite C, "HTTP/1.0 200 OK\\r\\nContent-Length: 0\\r\\n\\r\\n"; sysread C, $_, 1; close C`;
    const output = await runOn('client', `perl -MSocket -e '${server}' && request -p -b 4000000 127.0.0.1 9000`);
    expect(output).toMatch(/"status":200,.*"unsent":[1-9]/);
  });

  it('sends a probe with the handshake', async () => {
    expect(
      await runOn(
        'client',
        `(echo rate 0 500 5000 5000; sleep 2) | probe sctp 10.20.0.102 3868 sctp / 200 '' | head -1`,
      ),
    ).toContain('"ok":true');
  });
});
