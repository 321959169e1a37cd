import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { drivers } from '../../../src/nodes/drivers/index.ts';
import { listProblems, type TestedLab, testLabFiles } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { writeBrokenLab } from '../../support/negative.ts';

const folder = setUpLabSuite('dpvs-options', (name) => name.startsWith('options-'));
const hasDpvs = drivers.dpvs.checkBuild() === undefined;

const edit = (port: number, options = '') => `ipvsadm -E -t 10.0.0.100:${port} -s rr ${options}`;
const recreate = (port: number) =>
  `s='-t 10.0.0.100:${port}'; ipvsadm -D $s; ipvsadm -A $s -s rr; ipvsadm -P $s -z 192.168.100.200 -F dpdk1; for i in 2 3; do ipvsadm -a $s -r 192.168.100.$i:${port} -b; done`;

/** For services of labs/dpvs-features: a command that takes the option away, and the check that must notice. */
const DEFECTS: readonly (readonly [service: string, command: string, check: string, actual: RegExp])[] = [
  ['synproxy', edit(80, '-j disable'), 'service.synproxy', /^20 of 20 connections reached a real server before/],
  ['proxy-v1', edit(81, '--proxy-protocol v2'), 'fnat.proxy', /^0 of 20 identify the correct client/],
  ['denying', 'dpip ipset flush deny4', 'service.access', /^admits 10\.0\.0\.128,/],
  ['allowing', 'ipvsadm -Y -t 10.0.0.100:84 -2 10.0.0.70', 'service.access', /ignores .*10\.0\.0\.70/],
  ['limited', 'ipvsadm -O -t 10.0.0.100:88 -2 10.0.0.48', 'table.access', /^lb allows 10\.0\.0\.48 and/],
  ['idle', edit(85, '--conn-timeout 60'), 'service.timeout', /^no reset to the client/],
  ['quiescent', recreate(86), 'service.quiescent', /^no reset to the client/],
  ['passive', recreate(87), 'passive.down', /rs1 kept its weight/],
  ['limited', 'ipvsadm -e -t 10.0.0.100:88 -r 192.168.100.2:88 -b -x 500', 'scheduler.limit', /rs1 ×64/],
  [
    'opp',
    "sed -i 's/uoa_mode opp/uoa_mode ipo/' /etc/dpvs.conf; kill -s HUP $(cat /run/dpvs.pid)",
    'fnat.opp',
    /option missing/,
  ],
];

describe.skipIf(!hasDpvs)('a DPVS director that lacks an option', () => {
  let report: TestedLab | undefined;
  beforeAll(async () => {
    const setup = DEFECTS.map(([, command]) => command).join('\n');
    const scenario = [...new Set(DEFECTS.map(([service]) => service))].map((contract) => ({ contract }));
    [report] = await testLabFiles(
      [writeBrokenLab(folder, { lab: 'dpvs-features', node: 'lb', setup, scenario }, 'options-broken')],
      folder,
    );
  });

  it.each(DEFECTS)('fails the contract of %s', (service, _, check, actual) =>
    expect(report?.results.find(({ id, subject }) => id === check && subject === service)).toMatchObject({
      verdict: 'failed',
      actual: expect.stringMatching(actual),
    }),
  );

  it('fails passive.up if a real server stays out', async () => {
    const setup = edit(87, '--dest-check 1,1,3s,600-3600s');
    const file = writeBrokenLab(
      folder,
      { lab: 'dpvs-features', node: 'lb', setup, scenario: [{ contract: 'passive' }] },
      'options-inhibited',
    );
    const [inhibited] = await testLabFiles([file], folder);
    expect(inhibited?.results.find(({ id }) => id === 'passive.up')?.verdict).toBe('failed');
  });
});

describe.skipIf(!hasDpvs)('a production dpvs.conf', () => {
  it("runs with its own settings and the lab's hardware", async () => {
    writeFileSync(join(folder, 'dpvs.conf'), readFileSync('test/fixtures/dpvs/dpvs.conf'));
    writeFileSync(
      join(folder, 'conf.yaml'),
      `lab: options-conf
driver: dpvs
segments: { lan: 10.7.0.0/24 }
nodes:
  client: { kind: client, lan: 10.7.0.9 }
  lb: { kind: director, lan: 10.7.0.1, lips: [10.7.0.200], dpvs_conf: dpvs.conf }
  rs1: { kind: realserver, lan: 10.7.0.21 }
services:
  web: { vip: 10.7.0.80, port: 80, mode: fnat, reals: { rs1: 1 }, synproxy: true }
  proxied: { vip: 10.7.0.80, port: 81, mode: fnat, reals: { rs1: 1 }, proxy_protocol: v1 }
scenario:
  - contract: web
  - run: { on: client, command: "(sleep 2; echo) | nc -w 3 10.7.0.80 81 > /dev/null 2>&1 &", title: a client is silent }
    probe: false
  - run: { on: rs1, command: "ss -Htni 'sport = 81'", matches: "^ESTAB(?![\\\\s\\\\S]*bytes_received)", within: 1s }
    probe: false
  - run: { on: rs1, command: "ss -Htni 'sport = 81'", matches: "bytes_received:4\\\\d", within: 3s }
    probe: false
`,
    );
    const [report] = await testLabFiles([join(folder, 'conf.yaml')], folder);
    expect(listProblems(report)).toEqual([]);
    expect(report?.results.find(({ id }) => id === 'service.synproxy')?.expected).toContain("the client's own window");
    expect(report?.caveats?.replaced).toContain('dpvs.conf:33 flow_enable, by no flow rules, which virtual NICs lack');
  });

  it('fails if DPVS rejects a keyword or a value', async () => {
    writeFileSync(join(folder, 'typos.conf'), 'ipv4_defs {\n  default_ttl 999\n  forwardign on\n}\n');
    const lab = readFileSync(join(folder, 'conf.yaml'), 'utf8').replace('dpvs.conf', 'typos.conf');
    writeFileSync(join(folder, 'typos.yaml'), lab);
    const [report] = await testLabFiles([join(folder, 'typos.yaml'), '--bail'], folder);
    expect(listProblems(report)[0]).toMatch(/^configuration\.clean lb: invalid inet_def_ttl 999.*forwardign$/);
  });
});
