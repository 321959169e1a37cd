/**
 * Tests real servers that read TOA. Kernel LVS does not insert the option, so tc emulates it on lb by overwriting the
 * TCP timestamps in every client segment except the SYN. The client port in the option is fixed.
 */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { type LabFile, runLab, runLabOk, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const NAME = 'toa';
const folder = setUpLabSuite(NAME, (name) => name === NAME);
const CLIENT = '10.0.0.48:40000';

/**
 * Kind 254, length 8, port 40000, address 10.0.0.48, and four NOPs to fill the 12 bytes of the padded timestamp option.
 */
const TOA = ['0xfe089c40', '0x0a000030', '0x01010101'];
const PEDIT_ARGS = TOA.map((word, i) => `munge offset ${40 + 4 * i} u32 set ${word}`).join(' ');
const SETUP = `tc qdisc add dev eth0 clsact
tc filter add dev eth0 ingress protocol ip flower ip_proto tcp dst_ip 10.0.0.100 dst_port 80 tcp_flags 0x10/0x12 action pedit ${PEDIT_ARGS} pipe action csum ip4h and tcp
`;

const file = parse(readFileSync('labs/fnat-two-arm/lab.yaml', 'utf8')) as LabFile;
file.scenario = [{ contract: 'web' }]; // the other steps need the lab's supporting files
const web = { ...file.services['web'], app: 'toa' };
const path = writeLab(folder, {
  ...file,
  lab: NAME,
  services: { web, dns: { ...web, port: 53, protocol: 'udp' } },
});

const requestVip = async () =>
  (await runLabOk(['exec', NAME, 'client', '--', 'curl', '-s', 'http://10.0.0.100/'])).stdout;
/** Returns the client address that each real server read from TOA, as reported to the checks. */
const getToaClients = async () =>
  (await runLabOk(['exec', NAME, 'client', '--', 'request', '-n', '4', '10.0.0.100', '80'])).stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse((JSON.parse(line) as { answer: string }).answer) as { server: string; toa: string })
    .map(({ server, toa }) => `${server} ${toa}`)
    .sort();

describe('real servers that read TOA', () => {
  beforeAll(() => runLabOk(['up', path]).then(() => undefined));
  afterAll(() => runLabOk(['down', NAME]).then(() => undefined));

  it('pass the contract and report no TOA if the director does not insert it', async () => {
    expect(await runLab(['test', path, '--retries', '2'])).toMatchObject({ code: 0 });
    expect(await requestVip()).toMatch(
      /^Your ip:port : (192\.168\.100\.200:\d+)\nremote_addr : \1\ntoa_remote_addr : none\nI am rs[12], asked at 192\.168\.100\.[23]:80\n$/,
    );
    expect(await getToaClients()).toEqual(['rs1 none', 'rs1 none', 'rs2 none', 'rs2 none']);
  });

  it('report the original client address if the director inserts TOA', async () => {
    await runLabOk(['exec', NAME, 'lb', '--', 'sh', '-ec', SETUP]);
    expect(await requestVip()).toMatch(
      new RegExp(`^Your ip:port : ${CLIENT}\nremote_addr : 192.168.100.200:\\d+\ntoa_remote_addr : ${CLIENT}\nI am rs`),
    );
    expect(await getToaClients()).toEqual(['rs1', 'rs1', 'rs2', 'rs2'].map((server) => `${server} ${CLIENT}`));
  });
});
