import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { type LabFile, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { runAndCollectChecks } from '../../support/negative.ts';

const PREFIX = 'verdict-state-';
const folder = setUpLabSuite('state', (lab) => lab.startsWith(PREFIX));
const CONTRACT = [{ contract: 'web' }];

const buildConf = (server: string) => `virtual_server 10.30.0.100 80 {
  delay_loop 1
  protocol TCP
  lb_algo wrr
  lb_kind DR
  real_server 10.30.0.2 80 {
    ${server}
  }
  real_server 10.30.0.3 80 {
  }
}
`;

async function testLab(
  name: string,
  service: object | undefined,
  scenario: readonly object[],
  files: Record<string, string> = {},
) {
  const web = { vip: '10.30.0.100', port: 80, mode: 'dr', scheduler: 'wrr', reals: { rs1: 1, rs2: 1 }, ...service };
  const director = {
    kind: 'director',
    ...(service ? {} : { serve: ['80/tcp'] }),
    ...('lb.conf' in files ? { keepalived: './lb.conf' } : {}),
  };
  const others = service
    ? { rs1: { kind: 'realserver', lan: '10.30.0.2' }, rs2: { kind: 'realserver', lan: '10.30.0.3' } }
    : { lb2: { ...director, lan: '10.30.0.12' } };
  const lab = {
    lab: `${PREFIX}${name}`,
    segments: { lan: '10.30.0.0/24' },
    nodes: { client: { kind: 'client', lan: '10.30.0.48' }, lb: { ...director, lan: '10.30.0.11' }, ...others },
    ...(service
      ? { services: { web } }
      : { vrrp: { V: { on: 'lan', id: 4, priorities: { lb: 100, lb2: 90 }, addresses: ['10.30.0.100/24'] } } }),
    scenario,
  };
  return runAndCollectChecks(writeLab(folder, lab as unknown as LabFile, files));
}

it('fails a contract whose health check has not run yet but will fail', async () => {
  const { output } = await testLab('first', { health: { misc: 'exit 1', interval: '4s' } }, CONTRACT);
  expect(output).toMatch(/^failed health.result web: lb: MISC_CHECK of rs\d fails/m);
  expect(output).toMatch(/^blocked service.responds/m);
});

it('finds a wrong port in a health check that the lab file does not declare', async () => {
  const files = { 'lb.conf': buildConf('TCP_CHECK {\nconnect_port 8080\nconnect_timeout 1\n}') };
  const { output } = await testLab('port', {}, CONTRACT, files);
  expect(output.match(/^(failed|inconclusive) .*/gm), output).toEqual([
    'failed health.result web: lb: TCP_CHECK of rs1 (10.30.0.2:8080) fails',
  ]);
});

it('names a limit that a reload did not apply', async () => {
  const files = { 'lb.conf': buildConf('uthreshold 20000'), 'new.conf': buildConf('uthreshold 30000') };
  const { output } = await testLab(
    'limit',
    {},
    [{ fault: { inject: 'reload:lb/keepalived', with: './new.conf' } }],
    files,
  );
  expect(output).toMatch(/^failed fault.table lb: not applied: .* has uthreshold 20000 instead of 30000$/m);
  expect(output).toMatch(/^passed heal.table/m);
});

it('accepts a reload of a director without services', async () => {
  const { code, output } = await testLab('empty', undefined, [
    { check: { master: 'lb', for: '1s' } },
    { fault: { inject: 'reload:lb/keepalived', vip: '10.30.0.100' } },
  ]);
  expect(code, output).toBe(0);
});

it('finds a dead server with a small share of the traffic, and keeps large output out of the recording', async () => {
  const { output, report } = await testLab('share', { reals: { rs1: 99, rs2: 1 } }, [
    { check: { responds: 'web' } },
    { run: { on: 'rs2', command: 'svc stop nginx; seq 100000', matches: '^10{5}$' } },
    { check: { responds: 'web', within: '1s' } },
  ]);
  expect(output.match(/^\w+ (expect.responds|run)/gm), output).toEqual([
    'passed expect.responds',
    'passed run',
    'failed expect.responds',
  ]);
  expect(readFileSync(join(report, 'recording.ndjson'), 'utf8')).not.toMatch(/\b99998\b/);
});
