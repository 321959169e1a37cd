/** Faults that act on a typed table, injected by one process and healed by another. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { runLab, runLabOk, spawnLab, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const NAME = 'typed-faults';
const folder = setUpLabSuite(NAME, (name) => name === NAME);
const server = { kind: 'realserver', serve: ['80/tcp'], routes: { default: '10.0.1.1' } };
const file = writeLab(folder, {
  lab: NAME,
  segments: { wan: '10.0.0.0/24', lan: '10.0.1.0/24' },
  nodes: {
    client: { kind: 'client', wan: '10.0.0.9' },
    lb: { kind: 'director', wan: '10.0.0.1', lan: '10.0.1.1', manual: true },
    rs1: { ...server, lan: '10.0.1.2' },
    rs2: { ...server, lan: '10.0.1.3' },
  },
  services: {},
  vrrp: {},
  scenario: [{ fault: 'drain:rs1' }],
});

const type = async (commands: string) => (await runLabOk(['exec', NAME, 'lb', '--', 'bash', '-ec', commands])).stdout;
const readWeights = async () => (await type('ipvsadm -S -n')).match(/(?<=-w )\d+/g);

beforeAll(async () => {
  await runLabOk(['up', file]);
  await type(`sysctl -q net.ipv4.ip_forward=1
    ip address add 10.0.0.100/32 dev eth0
    ipvsadm -A -t 10.0.0.100:80 -s wrr
    ipvsadm -a -t 10.0.0.100:80 -r 10.0.1.2 -m -w 3
    ipvsadm -a -t 10.0.0.100:80 -r 10.0.1.3 -m -w 1`);
});
afterAll(async () => void (await runLab(['down', NAME, '--force'])));

it('heals drained servers to the weights that were last typed', async () => {
  await runLabOk(['fault', NAME, 'drain:rs1']);
  await type('ipvsadm -e -t 10.0.0.100:80 -r 10.0.1.3 -m -w 2');
  await runLabOk(['fault', NAME, 'drain:rs2']);
  expect((await runLab(['fault', NAME, 'drain:rs1'])).stderr).toContain('already active');
  expect(await readWeights()).toEqual(['0', '0']);
  await runLabOk(['heal', NAME, 'drain:rs1']);
  await runLabOk(['heal', NAME]);
  expect(await readWeights()).toEqual(['3', '2']);
});

it('does not take the weight of a drained server for the typed one', async () => {
  await runLabOk(['fault', NAME, 'drain:rs2']);
  const { code, stderr } = await runLab(['test', file]);
  await runLabOk(['heal', NAME]);
  expect([code, stderr]).toEqual([2, expect.stringContaining('while drain:rs2 is active')]);
});

it('rejects a node that the typed table does not have', async () => {
  const { code, stderr } = await runLab(['fault', NAME, 'drain:client']);
  expect([code, stderr]).toEqual([2, expect.stringContaining('"client" is not a real server')]);
});

it('undoes the drain of a killed test in real time before the next one reads the table', async () => {
  const { child, done } = spawnLab(['test', file, '--clock', 'real']);
  try {
    await type(`timeout 60 sh -c 'until ipvsadm -S -n | grep -q -- "-w 0"; do sleep 0.2; done'`);
  } finally {
    child.kill('SIGKILL');
    await done;
  }
  const { stdout, stderr } = await runLabOk(['test', file, '--verbose']);
  expect(stdout + stderr).toContain(`undoing what an earlier test left in ${NAME}: drain:rs1`);
  expect(await readWeights()).toEqual(['3', '2']);
}, 300_000);
