import { expect, it, onTestFinished } from 'vitest';
import { runLab, runLabOk, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { runAndCollectChecks } from '../../support/negative.ts';
import { FAULT_RANGES } from '../../support/scheduling.ts';

const PREFIX = 'verdicts-sched';
const folder = setUpLabSuite(PREFIX, (lab) => lab.startsWith(PREFIX));

function writePool(lab: string, schedulers: readonly string[]): string {
  const nodes = {
    client: { kind: 'client', lan: '10.30.0.48' },
    lb: { kind: 'director', lan: '10.30.0.1' },
    rs1: { kind: 'realserver', lan: '10.30.0.2' },
    rs2: { kind: 'realserver', lan: '10.30.0.3' },
    rs3: { kind: 'realserver', lan: '10.30.0.4' },
  };
  const service = { vip: '10.30.0.100', mode: 'dr', fallback: true, reals: { rs1: 10, rs2: 10, rs3: 10 } };
  const services = Object.fromEntries(
    schedulers.map((scheduler, i) => [scheduler, { ...service, port: 80 + i, scheduler }]),
  );
  const scenario = schedulers.map((contract) => ({ contract }));
  return writeLab(folder, { lab, segments: { lan: '10.30.0.0/24' }, nodes, services, vrrp: {}, scenario });
}

it('passes sh and mh with fallback and weights above 1', async () => {
  const { code, results, output } = await runAndCollectChecks(writePool(`${PREFIX}-hash`, ['sh', 'mh']));
  expect(code, output).toBe(0);
  expect(results.filter((r) => r.id === 'scheduler.fallback').map((r) => r.verdict)).toEqual(['passed', 'passed']);
});

it('injects and heals every fault at both ends of its range', { timeout: 400_000 }, async () => {
  const name = `${PREFIX}-ranges`;
  const blocking = ['loss:rs1=100%', 'delay:rs1=4m', 'rate:rs1=8bit', 'slow:rs1=1440m', 'flap:rs1=1440m'];
  const responds = async (seconds: number) =>
    (await runLab(['exec', name, 'client', '--', 'curl', '-sf', '-m', String(seconds), 'http://10.30.0.2/'])).code ===
    0;
  await runLabOk(['up', writePool(name, ['mh'])]);
  onTestFinished(async () => {
    await runLabOk(['down', name]);
  });
  for (const fault of FAULT_RANGES.flatMap(([kind, min, max]) => [`${kind}:rs1=${min}`, `${kind}:rs1=${max}`])) {
    await runLabOk(['fault', name, fault]);
    if (blocking.includes(fault)) expect(await responds(1), fault).toBe(false);
    if (fault === 'loss:rs1=0.0001%') expect(await responds(10), fault).toBe(true);
    await runLabOk(['heal', name]);
    expect(await responds(10), `after ${fault}`).toBe(true);
  }
});
