import { execSync } from 'node:child_process';
import { expect, it, onTestFinished } from 'vitest';
import type { CheckResult } from '../../../src/core/events.ts';
import { readReportData } from '../../../src/verify/recording/saved-run.ts';
import { runLab, runLabOk, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { NEGATIVE_TEST_TIMEOUT_MS, runAndCollectChecks } from '../../support/negative.ts';

const folder = setUpLabSuite('verdicts-traffic', (lab) => lab.startsWith('curl-'));
const options = { timeout: NEGATIVE_TEST_TIMEOUT_MS };

function buildLab(name: string, service: object, rs2: object = {}) {
  return {
    lab: name,
    segments: { lan: 'fd00::/64' },
    nodes: {
      client: { kind: 'client', lan: 'fd00::48' },
      lb: { kind: 'director', lan: 'fd00::1' },
      rs1: { kind: 'realserver', lan: 'fd00::2' },
      rs2: { kind: 'realserver', lan: 'fd00::3', ...rs2 },
    },
    services: { web: { vip: 'fd00::100', port: 80, mode: 'dr', reals: { rs1: 1, rs2: 1 }, ...service } },
    vrrp: {},
    scenario: [{ contract: 'web' }],
  };
}

it('fails on a truncated body, with a curl command that reproduces it', options, async () => {
  const file = buildLab(
    'curl-truncated',
    { reals: { rs2: 1 } },
    { files: { '/etc/nginx/nginx.conf': './nginx.conf' } },
  );
  const nginx = `events {} http { server { listen [::]:80; chunked_transfer_encoding off; ssi on; ssi_types *;
    add_header Content-Length 500; return 200 '{"server":"rs2"}'; } }`;
  const path = writeLab(folder, file, { 'nginx.conf': nginx });
  onTestFinished(async () => {
    await runLabOk(['down', file.lab]);
  });
  expect(await runLab(['up', path])).toMatchObject({ code: 1 });
  const { stdout } = await runLab(['test', path, '--json', '--report', `${path}-report`]);
  const { results } = JSON.parse(stdout) as { results: CheckResult[] };
  const responds = results.find((r) => r.id === 'service.responds');
  expect(responds?.actual).toMatch(/^0 of 3 requests succeeded, incomplete response ×3; curl: \(18\)/);
  expect(results.find((r) => r.id === 'service.integrity')?.verdict).toBe('blocked');
  expect(() => execSync(`bin/${responds?.reproduce}`, { stdio: 'pipe' })).toThrow('curl: (18)');
});

it('keeps large output of a command out of the recording', options, async () => {
  const scenario = [{ run: { on: 'rs2', command: 'seq 100000', matches: '^10{5}$' } }];
  const path = writeLab(folder, { ...buildLab('curl-output', {}), scenario });
  const { code, output, report } = await runAndCollectChecks(path);
  expect(code, output).toBe(0);
  expect(readReportData(report, 'recording.ndjson')?.toString()).not.toMatch(/\b99998\b/);
});

it('ends a request whose peer closes the connection during the TLS handshake', options, async () => {
  const server = `perl -MIO::Socket::INET -e '
    $listener = IO::Socket::INET->new(LocalAddr => "127.0.0.1:8443", Listen => 1);
    exit if fork;
    close STDOUT; close STDERR;
    sysread $listener->accept, $hello, 65536'`;
  const command = `${server}; timeout 5 request -e 127.0.0.1 8443; true`;
  const scenario = [{ run: { on: 'rs2', command, matches: '"error":"closed"' } }];
  const path = writeLab(folder, { ...buildLab('curl-handshake', {}), scenario });
  const { code, output } = await runAndCollectChecks(path);
  expect(code, output).toBe(0);
});
