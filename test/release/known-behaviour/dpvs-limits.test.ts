import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { drivers } from '../../../src/programs/drivers/index.ts';
import type { Report } from '../../../src/verify/results/history.ts';
import { runLab, runLabOk, writeLab } from '../../support/cli.ts';
import { dockerExec, setUpLabSuite } from '../../support/docker.ts';
import { buildTwoArmLab } from '../../variants/dpvs-director.ts';

/** Set if no DPVS build is available. */
const skipReason = drivers.dpvs.checkBuild();

const NAME = 'negative-dpvs';
const folder = setUpLabSuite(NAME, (name) => name === NAME);

describe.skipIf(skipReason !== undefined)('a broken DPVS director', () => {
  beforeAll(async () => {
    const file = { ...buildTwoArmLab(), lab: NAME };
    await runLabOk(['up', writeLab(folder, file)]);
  });
  afterAll(async () => {
    await runLabOk(['down', NAME]);
  });

  it('large responses time out when offloads are enabled on the real servers and the director link', async () => {
    const setOffloads = async (state: 'on' | 'off') => {
      const args = ['tx', state, 'tso', state, 'gso', state];
      for (const [node, iface] of [
        [`lvslab.${NAME}`, 'lb.1'],
        [`lvslab.${NAME}.rs1`, 'eth0'],
        [`lvslab.${NAME}.rs2`, 'eth0'],
      ] as const)
        expect((await dockerExec(node, ['ethtool', '-K', iface, ...args])).code).toBe(0);
    };
    await setOffloads('on');
    const { stdout } = await runLab(['test', NAME, '--json', '--report', mkdtempSync(join(folder, 'c-'))]);
    await setOffloads('off');
    const { results } = JSON.parse(stdout) as Report;
    // Responses of about 100 bytes fit in one TCP segment, so the contract's small requests still succeed.
    expect(results.find((r) => r.id === 'service.responds')?.verdict, stdout).toBe('passed');
    expect(results.find((r) => r.id === 'run')?.actual ?? '', stdout).toMatch(/^exit code 124/);
  });

  it('fnat.ports fails when the LIP has no free ports', async () => {
    // Use up all 64,511 ports of the LIP within the 300 s UDP connection timeout.
    const changeClientAddress = (change: 'add' | 'del') =>
      runLabOk(['exec', NAME, 'client', '--', 'ip', 'addr', change, '10.0.0.49/16', 'dev', 'eth0']);
    await changeClientAddress('add');
    await runLabOk(['exec', NAME, 'client', '--', 'perl', '-MSocket', '-e', FLOOD]);
    const { stdout } = await runLab(['test', NAME, '--json', '--report', mkdtempSync(join(folder, 'c-'))]);
    // Restart DPVS rather than wait 300 s for the connections to expire.
    for (const command of ['stop', 'start']) await runLabOk(['exec', NAME, 'lb', '--', 'svc', command, 'dpvs']);
    await changeClientAddress('del');
    const { results } = JSON.parse(stdout) as Report;
    expect(results.find((r) => r.id === 'fnat.ports' && r.verdict === 'failed')?.actual ?? '', stdout).toMatch(
      /lb: [1-9]\d* connections found no free port/,
    );
  });

  it('passes again after all repairs', async () => {
    await runLabOk(['test', NAME, '--retries', '2', '--report', mkdtempSync(join(folder, 'c-'))]);
  });
});

/**
 * Sends datagrams from 79,500 ports, in batches that the DPVS queue can absorb. That is 15,000 more ports than the LIP
 * has, because a dropped datagram does not use one up.
 */
const FLOOD = `$to = sockaddr_in(80, inet_aton("10.0.0.100"));
for ([48, 65535], [49, 16024]) { ($host, $last) = @$_; for $port (1024 .. $last) {
  socket($s, AF_INET, SOCK_DGRAM, 0) && bind($s, sockaddr_in($port, inet_aton("10.0.0.$host"))) && send($s, "x", 0, $to);
  close $s; select(undef, undef, undef, 0.001) unless $port % 10;
} }`;
