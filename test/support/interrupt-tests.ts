import { afterAll, describe, expect, it } from 'vitest';
import { onContainerCommand, REAL_TIME, runLabOk, spawnLab, TRACE_COMMANDS_ENV } from './cli.ts';
import { docker, listLabContainerNames, setUpLabSuite } from './docker.ts';

const buildUpArgs = (name: string) => ['up', 'fnat-keepalived', '--name', name, '--no-wait'];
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

/** When to interrupt each command. */
interface InterruptPoints {
  /** Engine events. Six containers are created and started, then one command connects them. */
  readonly up: readonly number[];
  /** Engine events. */
  readonly down: readonly number[];
  /** Commands in the running lab. */
  readonly test: readonly number[];
}

/** Defines a test for each point. Lab names start with `prefix`. */
export function defineInterruptTests(prefix: string, points: InterruptPoints): void {
  setUpLabSuite('interrupt', (lab) => lab.startsWith(prefix));
  afterAll(async () => {
    const labs = (await listLabContainerNames()).map((container) => container.split('.')[1] ?? '');
    const leftovers = new Set(labs.filter((lab) => lab.startsWith(prefix)));
    if (leftovers.size > 0) await runLabOk(['down', ...leftovers]);
  });

  describe('lab up', () => {
    it.each(points.up)('can be cleaned up by lab down after SIGKILL at step %i', async (step) => {
      const name = `${prefix}-kill-${step}`;
      expect((await interrupt(name, buildUpArgs(name), 'SIGKILL', step)).reached).toBe(true);
      await runLabOk(['down', name]);
      expect(await listLabContainerNames(name)).toEqual([]);
    });

    it.each(points.up)('cleans up and exits with 130 on SIGINT at step %i', async (step) => {
      const name = `${prefix}-int-${step}`;
      expect(await interrupt(name, buildUpArgs(name), 'SIGINT', step)).toEqual({ code: 130, reached: true });
      expect(await listLabContainerNames(name)).toEqual([]);
    });

    it('leaves nothing behind if terminated immediately', async () => {
      const { child, done } = spawnLab(buildUpArgs(prefix));
      child.kill('SIGTERM');
      await done;
      await runLabOk(['down', prefix]);
      expect(await listLabContainerNames(prefix)).toEqual([]);
    });
  });

  describe('lab down', () => {
    it.each(points.down)('can be completed by a second lab down after SIGKILL at step %i', async (step) => {
      const name = `${prefix}-down-${step}`;
      await runLabOk(buildUpArgs(name));
      await interrupt(name, ['down', name], 'SIGKILL', step);
      await runLabOk(['down', name]);
      expect(await listLabContainerNames(name)).toEqual([]);
    });

    it('runs to completion despite SIGINT', async () => {
      await runLabOk(buildUpArgs(prefix));
      await interrupt(prefix, ['down', prefix], 'SIGINT', 2);
      expect(await listLabContainerNames(prefix)).toEqual([]);
    });
  });

  describe('lab test', () => {
    it.each(points.test)('exits with an explanation if the lab is taken down at command %i', async (nth) => {
      const { child, done } = spawnLab(['test', 'fnat-keepalived', '--name', prefix, '--verbose', ...REAL_TIME], {
        env: TRACE_COMMANDS_ENV,
      });
      let isUp = false;
      child.stdout?.on('data', (chunk: Buffer) => {
        isUp ||= chunk.toString().includes(`${prefix} up`);
      });
      let commandCount = 0;
      const down = new Promise((resolve, reject) => {
        onContainerCommand(child, () => {
          if (isUp && ++commandCount === nth) runLabOk(['down', prefix]).then(resolve, reject);
        });
      });
      const [{ code, stderr }] = await Promise.all([done, Promise.race([down, done])]);
      expect(stderr).toContain(`lab: ${prefix} was taken down while it was being tested`);
      expect(code).toBe(3);
      expect(await listLabContainerNames(prefix)).toEqual([]);
    });
  });
}
