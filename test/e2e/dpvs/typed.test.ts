/** Types Full-NAT into a blank DPVS director, whose VIP is on a KNI device. */
import { describe, expect, it } from 'vitest';
import { drivers } from '../../../src/programs/drivers/index.ts';
import { runLab } from '../../support/cli.ts';
import { setUpTutorial } from '../../support/tutorial.ts';

const LAB = 'typed-dpvs';
const VIP = '10.59.0.100';
const NODES = {
  client: { kind: 'client', wan: '10.59.0.9' },
  lb: { kind: 'director', lan: 'none', wan: '10.59.0.1', manual: true },
  rs: { kind: 'realserver', lan: '10.59.1.21', serve: ['80/tcp'] },
};

describe.skipIf(drivers.dpvs.checkBuild() !== undefined)('a blank DPVS director', () => {
  const { type, saveAndRestart } = setUpTutorial(LAB, { lan: '10.59.1.0/24', wan: '10.59.0.0/24' }, NODES, 'dpvs');
  const expectContract = async (code: number, pattern: RegExp) => {
    const result = await runLab(['test', LAB, '--verbose', '--grep', 'forwards']);
    expect(result, result.stdout + result.stderr).toMatchObject({ code, stdout: expect.stringMatching(pattern) });
  };

  it('reaches its neighbours through KNI, and only while DPVS runs', async () => {
    const ping = 'ping -c 1 -w 3 10.59.0.9 > /dev/null && echo reply || echo silence';
    const commands = `${ping}; pkill -STOP -x dpvs; ${ping}; pkill -CONT -x dpvs`;
    expect(await type('lb', commands)).toBe('reply\nsilence\n');
  });

  it('guards what only DPVS has', async () => {
    await type('lb', 'dpip link set dpdk0 forward2kni on');
    expect(await runLab(['down', LAB])).toMatchObject({ code: 2, stderr: expect.stringContaining('forward2kni on') });
    await type('lb', 'dpip link set dpdk0 forward2kni off');
    await type('lb', './dpip route add 10.59.1.0/24 dev dpdk0; ./dpip route add 10.59.0.0/24 dev dpdk1');
    expect(await runLab(['down', LAB])).toMatchObject({ code: 2, stderr: expect.stringContaining('lb (dpip route') });
  });

  it('fails without a LIP', async () => {
    await type(
      'lb',
      `ip address add ${VIP}/32 dev dpdk1.kni
      ipvsadm -A -t ${VIP}:80 -s wrr -j enable; ipvsadm -a -t ${VIP}:80 -r 10.59.1.21:80 -b`,
    );
    await expectContract(1, /FAILED service\.responds/);
  });

  it('passes with one, after it was saved and started again', async () => {
    await type('lb', `ipvsadm -P -t ${VIP}:80 -z 10.59.1.200 -F dpdk0`);
    await saveAndRestart();
    await expectContract(0, /passed service\.synproxy/);
  });

  it('is not rebooted, so --strict cannot pass it', async () => {
    const { code, stdout } = await runLab(['test', LAB, '--strict', '--grep', 'rebooted', '--verbose']);
    expect([code, stdout]).toEqual([3, expect.stringContaining('only a copy is rebooted')]);
  });
});
