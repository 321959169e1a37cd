import { afterAll, describe, expect, it } from 'vitest';
import { onContainerCommand, runLabOk, spawnLab, TRACE_COMMANDS_ENV } from '../../support/cli.ts';
import { docker, listLabContainerNames, setUpLabSuite } from '../../support/docker.ts';

const NAME = 'broken-off';
const buildUpArgs = (name: string) => ['up', 'fnat-keepalived', '--name', name, '--no-wait'];
setUpLabSuite('interrupt', (lab) => lab.startsWith(NAME));
afterAll(async () => {
  const leftovers = (await listLabContainerNames()).flatMap((c) => /lvslab\.(broken-off[a-z0-9-]*)/.exec(c)?.[1] ?? []);
  if (leftovers.length > 0) await runLabOk(['down', ...new Set(leftovers)]);
});

/**
 * Runs the CLI and signals it at the lab's nth engine event. Returns the exit code and whether that event was reached.
 */
async function interrupt(
  name: string,
  args: readonly string[],
  signal: NodeJS.Signals,
  nth: number,
): Promise<{ code: number | null; reached: boolean }> {
  const events = await docker.getEvents({ filters: { type: ['container'], label: [`lvslab.lab=${name}`] } });
  const { child, done } = spawnLab(args);
  let eventCount = 0;
  events.on('data', (chunk: Buffer) => {
    for (const line of chunk.toString().split('\n')) if (line !== '' && ++eventCount === nth) child.kill(signal);
  });
  const { code } = await done;
  (events as unknown as { destroy(): void }).destroy();
  return { code, reached: eventCount >= nth };
}

/** Six containers are created and started, then one command connects them. */
const UP_STEPS = Array.from({ length: 14 }, (_, i) => i + 1);
const DOWN_STEPS = [1, 2, 4, 6, 9, 12, 15, 18];

describe('lab up', () => {
  it.concurrent.each(UP_STEPS)('can be cleaned up by lab down after SIGKILL at step %i', async (step) => {
    const name = `${NAME}-kill-${step}`;
    expect((await interrupt(name, buildUpArgs(name), 'SIGKILL', step)).reached).toBe(true);
    await runLabOk(['down', name]);
    expect(await listLabContainerNames(name)).toEqual([]);
  });

  it.concurrent.each(UP_STEPS)('cleans up and exits with 130 on SIGINT at step %i', async (step) => {
    const name = `${NAME}-int-${step}`;
    expect(await interrupt(name, buildUpArgs(name), 'SIGINT', step)).toEqual({ code: 130, reached: true });
    expect(await listLabContainerNames(name)).toEqual([]);
  });

  it('leaves nothing behind if terminated immediately', async () => {
    const { child, done } = spawnLab(buildUpArgs(NAME));
    child.kill('SIGTERM');
    await done;
    await runLabOk(['down', NAME]);
    expect(await listLabContainerNames(NAME)).toEqual([]);
  });
});

describe('lab down', () => {
  it.concurrent.each(DOWN_STEPS)('can be completed by a second lab down after SIGKILL at step %i', async (step) => {
    const name = `${NAME}-down-${step}`;
    await runLabOk(buildUpArgs(name));
    await interrupt(name, ['down', name], 'SIGKILL', step);
    await runLabOk(['down', name]);
    expect(await listLabContainerNames(name)).toEqual([]);
  });

  it('runs to completion despite SIGINT', async () => {
    await runLabOk(buildUpArgs(NAME));
    await interrupt(NAME, ['down', NAME], 'SIGINT', 2);
    expect(await listLabContainerNames(NAME)).toEqual([]);
  });
});

describe('lab test', () => {
  it.each([1, 4, 8, 12, 16, 24, 40])(
    'exits with an explanation if the lab is taken down at command %i',
    async (nth) => {
      const { child, done } = spawnLab(['test', 'fnat-keepalived', '--name', NAME], { env: TRACE_COMMANDS_ENV });
      let isUp = false;
      child.stdout?.on('data', (chunk: Buffer) => {
        isUp ||= chunk.toString().includes(`${NAME} up`);
      });
      let commandCount = 0;
      const down = new Promise((resolve, reject) => {
        onContainerCommand(child, () => {
          if (isUp && ++commandCount === nth) runLabOk(['down', NAME]).then(resolve, reject);
        });
      });
      const [{ code, stderr }] = await Promise.all([done, Promise.race([down, done])]);
      expect(stderr).toContain(`lab: ${NAME} was taken down while it was being tested`);
      expect(code).toBe(3);
      expect(await listLabContainerNames(NAME)).toEqual([]);
    },
  );
});
