import { expect, it, onTestFinished } from 'vitest';
import { type LabFile, runLab, runLabOk, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { FAULT_RANGES } from '../../support/scheduling.ts';

const NAME = 'fault-ranges';
const folder = setUpLabSuite(NAME, (lab) => lab === NAME);

const LAB_FILE: LabFile = {
  lab: NAME,
  segments: { lan: '10.30.0.0/24' },
  nodes: {
    client: { kind: 'client', lan: '10.30.0.48' },
    lb: { kind: 'director', lan: '10.30.0.1' },
    rs1: { kind: 'realserver', lan: '10.30.0.2' },
  },
  services: { web: { vip: '10.30.0.100', port: 80, mode: 'dr', reals: { rs1: 1 } } },
  vrrp: {},
  scenario: [{ contract: 'web' }],
};

it('injects and heals every fault at both ends of its range', { timeout: 400_000 }, async () => {
  const blocking = ['loss:rs1=100%', 'delay:rs1=4m', 'rate:rs1=8bit', 'slow:rs1=1440m', 'flap:rs1=1440m'];
  const responds = async (seconds: number) =>
    (await runLab(['exec', NAME, 'client', '--', 'curl', '-sf', '-m', String(seconds), 'http://10.30.0.2/'])).code ===
    0;
  await runLabOk(['up', writeLab(folder, LAB_FILE)]);
  onTestFinished(async () => {
    await runLabOk(['down', NAME]);
  });
  for (const fault of FAULT_RANGES.flatMap(([kind, min, max]) => [`${kind}:rs1=${min}`, `${kind}:rs1=${max}`])) {
    await runLabOk(['fault', NAME, fault]);
    if (blocking.includes(fault)) expect(await responds(1), fault).toBe(false);
    if (fault === 'loss:rs1=0.0001%') expect(await responds(10), fault).toBe(true);
    await runLabOk(['heal', NAME]);
    expect(await responds(10), `after ${fault}`).toBe(true);
  }
});
