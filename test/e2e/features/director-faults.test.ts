import { describe, expect, it, onTestFinished } from 'vitest';
import { DRIVERS } from '../../../src/core/model/keywords.ts';
import { drivers } from '../../../src/programs/drivers/index.ts';
import { listProblems, runLab, runLabOk, testLabFiles } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { NEGATIVE_TEST_TIMEOUT_MS } from '../../support/negative.ts';

const FIXTURES = 'test/fixtures/director-faults';
const VIP = '10.41.0.100';
const POLLING = { timeout: 30_000, interval: 200 };
const folder = setUpLabSuite('director-faults', (lab) => lab.startsWith('director-'));
const options = { timeout: NEGATIVE_TEST_TIMEOUT_MS };

for (const driver of DRIVERS)
  describe.skipIf(drivers[driver].checkBuild() !== undefined)(driver, options, () => {
    it.each(['vrrp.yaml', 'static.yaml'])('heals a deleted VIP and a flushed table in %s', async (file) => {
      const [report] = await testLabFiles([`${FIXTURES}/${file}`, '--driver', driver], folder);
      expect(listProblems(report)).toEqual([]);
    });

    it('does not undo what keepalived has done since the fault', async () => {
      const lab = 'director-vrrp';
      onTestFinished(async () => void (await runLabOk(['down', lab])));
      await runLabOk(['up', `${FIXTURES}/vrrp.yaml`, '--driver', driver]);
      const read = async (node: string, command: string) =>
        (await runLabOk(['exec', lab, node, '--', 'sh', '-c', command])).stdout;
      const readAddresses = (node: string) => read(node, 'ip address show; dpip addr show || true');
      await expect.poll(() => readAddresses('lb1'), POLLING).toContain(VIP);

      const onBackup = await runLab(['fault', lab, `delete-vip:lb2=${VIP}`]);
      expect(onBackup.stderr).toContain(`lb2 does not have ${VIP}`);
      expect(onBackup.code).not.toBe(0);

      for (const fault of [`delete-vip:lb1=${VIP}`, 'flush:lb1', 'stop:lb1/keepalived'])
        await runLabOk(['fault', lab, fault]);
      await expect.poll(() => readAddresses('lb2'), POLLING).toContain(VIP);
      await runLabOk(['heal', lab, `delete-vip:lb1=${VIP}`]);
      expect(await readAddresses('lb1')).not.toContain(VIP);

      // keepalived fills the table when it starts, before the flush is healed.
      await runLabOk(['heal', lab]);
      await expect.poll(() => read('lb1', 'ipvsadm -Sn | grep -c "^-a" || true'), POLLING).toMatch(/^3\s*$/);
    });
  });

it('follows a server and a router to another MAC address with kernel LVS', options, async () => {
  const [report] = await testLabFiles([`${FIXTURES}/changed-mac.yaml`], folder);
  expect(listProblems(report)).toEqual([]);
});
