import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { expect, it, onTestFinished } from 'vitest';
import { ALL_EVIDENCE, runLab, runLabOk } from '../../support/cli.ts';

const NAME = `secrets-${process.pid}`;
const LAB = `lab: ${NAME}
segments: { lan: 10.1.1.0/24 }
nodes:
  client: { kind: client, lan: 10.1.1.2 }
  lb: { kind: director, lan: 10.1.1.3, setup: ./setup.sh, files: { /root/auth.conf: ./auth.conf } }
  rs: { kind: realserver, lan: 10.1.1.4 }
services:
  web: { vip: 10.1.1.100, port: 80, mode: dr, reals: { rs: 1 } }
vrrp:
  A: { on: lan, id: 1, password: Zq7xKw9m, priorities: { lb: 100 }, addresses: [web] }
  B: { on: lan, id: 2, password: web, priorities: { lb: 100 }, addresses: [10.1.1.101/24] }
scenario:
  - contract: web
  - run: { on: lb, command: grep auth_pass /etc/keepalived/keepalived.conf, matches: Zq7xKw9m }
  - run: { on: client, command: 'curl -s http://10.1.1.100/?Zq7xKw9m' }
`;

it('keeps secrets out of the output and the report without changing verdicts', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'lvslab-secrets-'));
  onTestFinished(async () => {
    await runLab(['down', NAME]);
    rmSync(folder, { recursive: true });
  });
  writeFileSync(join(folder, 'lab.yaml'), LAB, { mode: 0o600 });
  writeFileSync(join(folder, 'auth.conf'), '$PW=Zq7xIncluded\nauth_pass $PW\n');
  writeFileSync(join(folder, 'setup.sh'), '#!/bin/sh\ncat /root/auth.conf\n');
  const report = join(folder, 'report');
  const leak = /Zq7x|auth_pass web|web\0{5}/;

  const test = await runLabOk(['test', folder, '--keep', ...ALL_EVIDENCE, '--json', '--report', report]);
  const logs = await runLabOk(['logs', NAME]);
  const inspection = await runLabOk(['inspect', NAME, '--json']);
  for (const { stdout, stderr } of [test, logs, inspection]) expect(stdout + stderr).not.toMatch(leak);
  expect(logs.stdout).toContain('$PW=********');
  expect(test.stdout).toContain('"subject": "web"');
  expect(readdirSync(report)).toEqual(expect.arrayContaining(['report.html', 'junit.xml', 'lab.json']));
  for (const name of readdirSync(report)) {
    expect(leak.exec(readFileSync(join(report, name), 'latin1'))?.[0], name).toBeUndefined();
    expect(statSync(join(report, name)).mode & 0o077, name).toBe(0);
  }
  const [embedded = ''] = /H4sI[\w+/=]+/.exec(readFileSync(join(report, 'report.html'), 'utf8')) ?? [];
  const pageData = gunzipSync(Buffer.from(embedded, 'base64')).toString();
  expect(pageData).toContain('auth_pass ********');
  expect(pageData).not.toMatch(leak);

  const input = readFileSync(join(report, 'lan.pcap'));
  const decoded = await runLabOk(['exec', '-i', NAME, 'client', '--', 'tcpdump', '-Z', 'root', '-nvvr', '-'], {
    input,
  });
  expect(decoded.stdout).toContain('authtype simple');
  expect(decoded.stdout).not.toContain('bad vrrp cksum');
  expect(decoded.stdout).toMatch(/\(correct\).*\n\s*GET \/\?\*{8} /);
});
