import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { drivers } from '../../../src/programs/drivers/index.ts';
import { listProblems, testLabFiles } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const folder = setUpLabSuite('dpvs-options', (name) => name.startsWith('options-'));
const hasDpvs = drivers.dpvs.checkBuild() === undefined;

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
