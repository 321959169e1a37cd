import { hostname } from 'node:os';
import { afterEach, describe, expect, it } from 'vitest';
import { type CliResult, REAL_TIME, runLab, runLabOk, spawnLab, writeLab } from '../../support/cli.ts';
import { docker, listLabContainerNames, setUpLabSuite } from '../../support/docker.ts';

const NAME = 'together';
const folder = setUpLabSuite('together', (lab) => lab === NAME);
/** Prevents a failed test from affecting the next one. */
afterEach(async () => {
  await runLab(['down', NAME]);
});
const buildNodes = (kind: string) => ({
  a: { kind: 'client', lan: '10.0.0.1' },
  b: { kind, lan: '10.0.0.2' },
});
const FILE = { lab: NAME, segments: { lan: '10.0.0.0/24' }, services: {}, vrrp: {} };
const PING_STEP = { on: 'a', command: 'ping -c 1 -W 5 10.0.0.2', title: 'a reaches b' };
const path = writeLab(folder, { ...FILE, nodes: buildNodes('host'), scenario: [{ run: PING_STEP }] } as never);
// The timeout is generous because these tests are about ordering, not speed.
const UP = ['up', path, '--timeout', '300s'];

/** A lab that blocks during startup, so that `lab down` always arrives while it is still starting. */
const blockedLab = writeLab(
  `${folder}/never`,
  { ...FILE, nodes: { a: { kind: 'client', lan: '10.0.0.1', setup: './wait.sh' } }, scenario: [] } as never,
  { 'wait.sh': 'until [ -e /tmp/go ]; do sleep 0.1; done\n' },
);

const ALL_CONTAINERS = [`/lvslab.${NAME}`, `/lvslab.${NAME}.a`, `/lvslab.${NAME}.b`];
/** Asserts that exactly one copy of the lab exists and that its nodes are connected. */
async function expectLabIntact(): Promise<void> {
  expect(await listLabContainerNames(NAME)).toEqual(ALL_CONTAINERS);
  await runLabOk(['exec', NAME, 'a', '--', 'ping', '-c', '1', '-W', '5', '10.0.0.2']);
}

/** Calls `callback` at the lab's nth engine event. Three containers are created and started, then commands run. */
async function onEngineEvent(
  nth: number,
  callback: () => void,
): Promise<{ wasReached: () => boolean; close: () => void }> {
  const events = await docker.getEvents({ filters: { type: ['container'], label: [`lvslab.lab=${NAME}`] } });
  let eventCount = 0;
  events.on('data', (chunk: Buffer) => {
    for (const line of chunk.toString().split('\n')) if (line !== '' && ++eventCount === nth) callback();
  });
  return { wasReached: () => eventCount >= nth, close: () => (events as unknown as { destroy(): void }).destroy() };
}

const hasMessage = (outcome: CliResult, message: string) => outcome.stderr.includes(`${NAME} ${message}`);
const STEPS = [1, 2, 3, 4, 5, 6, 7, 8];

describe('two concurrent lab test commands', () => {
  const exclusiveStep = {
    on: 'b',
    command: 'mkdir /tmp/tested && sleep 2 && rmdir /tmp/tested',
    title: 'nobody else tests',
  };
  const exclusiveLab = writeLab(`${folder}/tested`, {
    ...FILE,
    nodes: buildNodes('host'),
    scenario: [{ run: exclusiveStep }],
  } as never);

  it.each(['runs', 'does not run'])('take turns on a lab that %s', async (state) => {
    if (state === 'runs') await runLabOk(['up', exclusiveLab, '--timeout', '300s']);
    const outcomes = await Promise.all(
      [1, 2].map(() =>
        runLab(['test', exclusiveLab, ...REAL_TIME, '--timeout', '300s', '--driver', 'ipvs', '--verbose']),
      ),
    );
    expect(outcomes.map((o) => [o.code, o.stdout, o.stderr])).toEqual([
      [0, expect.stringContaining('1 passed'), expect.anything()],
      [0, expect.stringContaining('1 passed'), expect.anything()],
    ]);
    expect(outcomes.filter((o) => o.stdout.includes('is being tested by process'))).toHaveLength(1);
    expect(await listLabContainerNames(NAME)).toEqual(state === 'runs' ? ALL_CONTAINERS : []);
  });
});

describe('concurrent lab up commands', () => {
  it.each([2, 4])('start the lab only once (%i commands)', async (count) => {
    const outcomes = await Promise.all(Array.from({ length: count }, () => runLab(UP)));
    expect(outcomes.map((o) => (o.code === 0 ? 0 : o.stderr))).toEqual(outcomes.map(() => 0));
    expect(outcomes.filter((o) => hasMessage(o, 'up: 2 nodes'))).toHaveLength(1);
    expect(outcomes.filter((o) => hasMessage(o, 'unchanged: 2 nodes running'))).toHaveLength(count - 1);
    await expectLabIntact();
    await runLabOk(['down', NAME]);
    expect(await listLabContainerNames(NAME)).toEqual([]);
  });

  it.each([2, 4])('all succeed with --recreate and leave one new lab (%i commands)', async (count) => {
    await runLabOk(UP);
    const [oldFabric] = await docker.listContainers({ filters: { name: [`^/lvslab.${NAME}$`] } });
    const outcomes = await Promise.all(Array.from({ length: count }, () => runLab([...UP, '--recreate'])));
    expect(outcomes.map((o) => (o.code === 0 ? 0 : o.stderr))).toEqual(outcomes.map(() => 0));
    const [newFabric] = await docker.listContainers({ filters: { name: [`^/lvslab.${NAME}$`] } });
    expect(newFabric?.Id).not.toBe(oldFabric?.Id);
    await expectLabIntact();
    await runLabOk(['down', NAME]);
  });

  it('start one lab if their files differ, and the other is rejected or applied as an edit', async () => {
    const otherPath = writeLab(`${folder}/other`, { ...FILE, nodes: buildNodes('client'), scenario: [] } as never);
    const outcomes = await Promise.all([runLab(UP), runLab(['up', otherPath, '--timeout', '300s'])]);
    const [first, second] = outcomes.toSorted((a, b) => Number(hasMessage(b, 'up:')) - Number(hasMessage(a, 'up:')));
    expect(first).toMatchObject({ code: 0, stderr: expect.stringContaining(`${NAME} up:`) });
    // It is an edit if the slower command finds a node of the lab when it begins.
    expect(`${second?.code} ${second?.stderr}`).toMatch(
      /^2 .*has changed since the lab was started: node b has changed|^0 .* updated in .+: node b has changed/s,
    );
    // After an edit, one more container holds the new definition.
    expect(await listLabContainerNames(NAME)).toHaveLength(ALL_CONTAINERS.length + Number(second?.code === 0));
    await runLabOk(['exec', NAME, 'a', '--', 'ping', '-c', '1', '-W', '5', '10.0.0.2']);
    await runLabOk(['down', NAME]);
  });

  it.each(['SIGKILL', 'SIGINT'] as const)(
    'still start the lab if the first receives %s at any step',
    async (signal) => {
      for (const step of STEPS) {
        let first: ReturnType<typeof spawnLab> | undefined;
        let second: Promise<CliResult> | undefined;
        const started = await onEngineEvent(1, () => {
          second = runLab(UP);
        });
        const kill = await onEngineEvent(step, () => first?.child.kill(signal));
        first = spawnLab(UP);
        const firstOutcome = await first.done;
        const secondOutcome = await (second ?? runLab(UP));
        kill.close();
        started.close();
        expect([step, firstOutcome.code ?? firstOutcome.signal, secondOutcome.code, secondOutcome.stderr]).toEqual([
          step,
          expect.toSatisfy((end) => [0, 130, 'SIGKILL'].includes(end)),
          0,
          expect.stringMatching(new RegExp(`^${NAME} (up|unchanged)`, 'm')),
        ]);
        await expectLabIntact();
        await runLabOk(['down', NAME]);
        expect(await listLabContainerNames(NAME)).toEqual([]);
      }
    },
    600_000,
  );

  it('report which process holds the lock, and since when, if the first hangs', async () => {
    let first: ReturnType<typeof spawnLab> | undefined;
    const stop = await onEngineEvent(6, () => first?.child.kill('SIGSTOP'));
    first = spawnLab(UP);
    await expect.poll(stop.wasReached, { timeout: 60_000 }).toBe(true);
    const secondOutcome = await runLab([...UP, '--timeout', '1s']);
    first.child.kill('SIGCONT');
    stop.close();
    expect(secondOutcome).toMatchObject({
      code: 3,
      stderr: expect.stringContaining(
        `lab "${NAME}" is being started by process ${first.child.pid} on ${hostname()}, since `,
      ),
    });
    expect((await first.done).code).toBe(0);
    await expectLabIntact();
    await runLabOk(['down', NAME]);
  });
});

describe('lab up concurrent with other commands', () => {
  it.each(STEPS)('exits with an explanation if lab down runs at step %i', async (step) => {
    let down: Promise<CliResult> | undefined;
    const trigger = await onEngineEvent(step, () => {
      down = runLab(['down', NAME]);
    });
    const { done } = spawnLab(['up', blockedLab, '--timeout', '300s']);
    const { code, stderr } = await done;
    trigger.close();
    expect([code, stderr]).toEqual([
      3,
      expect.stringContaining(`lab: ${NAME} was taken down while it was being started`),
    ]);
    expect((await down)?.code).toBe(0);
    expect(await listLabContainerNames(NAME)).toEqual([]);
  });

  it('starts an intact lab or fails cleanly while the previous one is being removed', async () => {
    await runLabOk(UP);
    const down = spawnLab(['down', NAME]);
    const removalStarted = await onEngineEvent(1, () => undefined);
    await expect.poll(removalStarted.wasReached, { timeout: 60_000 }).toBe(true);
    removalStarted.close();
    const recreated = await runLab([...UP, '--recreate']);
    expect((await down.done).code).toBe(0);
    if (recreated.code === 0) await expectLabIntact();
    else expect([recreated.code, recreated.stderr]).toEqual([3, expect.stringContaining('was taken down while')]);
    await runLabOk(['down', NAME]);
    expect(await listLabContainerNames(NAME)).toEqual([]);
  });

  it('makes lab test wait for startup and leave the lab running', async () => {
    const first = spawnLab(UP);
    const started = await onEngineEvent(1, () => undefined);
    await expect.poll(started.wasReached, { timeout: 60_000 }).toBe(true);
    started.close();
    const [up, test] = await Promise.all([first.done, runLab(['test', NAME, '--timeout', '300s', '--verbose'])]);
    expect([up.code, test.code, test.stderr]).toEqual([0, 0, '']);
    expect(test.stdout).toContain('1 passed, 0 failed');
    await expectLabIntact();
    await runLabOk(['down', NAME]);
  });

  it('completes a repair that was interrupted', async () => {
    await runLabOk(UP);
    await docker.getContainer(`lvslab.${NAME}.b`).kill();
    const { child, done } = spawnLab(UP);
    const events = await docker.getEvents({ filters: { event: ['start'], label: [`lvslab.lab=${NAME}`] } });
    events.once('data', () => child.kill('SIGKILL'));
    await done;
    (events as unknown as { destroy(): void }).destroy();
    expect((await runLabOk(UP)).stderr).toContain('b ready');
    await expectLabIntact();
    await runLabOk(['down', NAME]);
  });
});
