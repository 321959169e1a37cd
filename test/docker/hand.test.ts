import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { dockerEngine } from '../../src/engine/docker.ts';
import { LOOK } from '../../src/engine/engine.ts';
import { eventually } from '../../src/eventually.ts';
import { IN_NODES } from '../../src/import/health.ts';
import { eachCommand, fnatFile, lab, labOk, startLab, TELLS_COMMANDS, writeLab } from '../lab.ts';
import { docker, leavesNothing } from './state.ts';

const folder = leavesNothing('hand', (lab) => ['hand', 'still'].includes(lab));
beforeAll(async () => {
  await labOk(['up', writeLab(folder, { ...fnatFile(), lab: 'hand', scenario: [{ contract: 'web' }] })]);
});
afterAll(async () => {
  await labOk(['down', 'hand']);
});

/** Polls the service until it responds, starting immediately. */
const ANSWERS = ['timeout', '10', 'sh', '-c', 'until curl -s -m 1 http://192.168.100.254; do sleep 0.1; done'];

it('nodes have every program that `lab import` assumes is installed', async () => {
  const missing = 'for p; do command -v "$p" > /dev/null || echo "$p"; done';
  expect((await labOk(['exec', 'hand', 'lb1', '--', 'sh', '-c', missing, 'sh', ...IN_NODES])).stdout).toBe('');
});

describe('manually injected faults', () => {
  it('stay active until healed, and healing a killed node restores its links', async () => {
    expect((await labOk(['fault', 'hand'])).stdout).toBe('no active faults\n');
    expect((await labOk(['fault', 'hand', 'kill:lb1'])).stdout).toMatch(/^\S+Z lb1 killed\n$/);
    expect((await labOk(['fault', 'hand', 'loss:rs1=5%'])).stdout).toContain('5% of the frames of rs1 on lan lost');
    expect((await labOk(['fault', 'hand'])).stdout).toBe('kill:lb1\nloss:rs1=5%\n');
    const shown = (await labOk(['inspect', 'hand'])).stdout;
    expect(shown).toMatch(/^active: kill:lb1, loss:rs1=5% \(`lab heal hand` undoes it\)$/m);
    expect(shown).toMatch(/lb1 +director +\w+ +ended/);
    expect((await labOk(['exec', 'hand', 'client', '--', ...ANSWERS])).stdout).toContain('192.168.100.201:');
    const healed = (await labOk(['heal', 'hand'])).stdout;
    expect(healed).toMatch(/frames of rs1 on lan no longer lost\n.*lb1 started again\n$/);
    expect((await labOk(['fault', 'hand'])).stdout).toBe('no active faults\n');
    expect((await labOk(['inspect', 'hand'])).stdout).not.toContain('active:');
    await labOk(['test', 'hand', '--retries', '2']);
  });

  it('are rejected without side effects if invalid', async () => {
    for (const [text, expected] of [
      ['kil:lb1', /there is no fault "kil"; did you mean "kill"\?/],
      ['cut:lb1@wan', /"lb1" has no card on segment "wan"/],
    ] as const) {
      const { code, stderr } = await lab(['fault', 'hand', text]);
      expect([code, stderr]).toEqual([2, expect.stringMatching(expected)]);
    }
    const { code, stderr } = await lab(['fault', 'hand', 'hang:client/kernel']);
    expect([code, stderr]).toEqual([3, expect.stringContaining('client has no kernel of its own')]);
    expect((await labOk(['heal', 'hand'])).code).toBe(0);
  });

  it('report a program that exits again after healing', async () => {
    const nginx = (...command: readonly string[]) => labOk(['exec', 'hand', 'rs2', '--', ...command]);
    await labOk(['fault', 'hand', 'stop:rs2/nginx']);
    await nginx('mv', '/etc/nginx/nginx.conf', '/etc/nginx/away');
    const { stdout } = await labOk(['heal', 'hand']);
    expect(stdout).toMatch(/nginx on rs2 started again\nnginx on rs2 ended again; `lab logs hand rs2` shows why\n$/);
    await nginx('mv', '/etc/nginx/away', '/etc/nginx/nginx.conf');
    await nginx('svc', 'start', 'nginx');
  });

  it('can be combined on one link and survive a node restart, using an extra hop if netem is unavailable', async () => {
    const pings = async () =>
      (await labOk(['exec', 'hand', 'client', '--', 'ping', '-c', '3', '192.168.100.2'])).stdout;
    const twice = (output: string) => output.includes('duplicates');
    const shortest = (output: string) => Number(/mdev = ([\d.]+)/.exec(output)?.[1]);
    await labOk(['fault', 'hand', 'delay:rs1=40ms']);
    const late = await pings();
    expect([twice(late), shortest(late) >= 40]).toEqual([false, true]);
    await labOk(['fault', 'hand', 'duplicate:rs1=100%']);
    const both = await pings();
    expect([twice(both), shortest(both) >= 40]).toEqual([true, true]);
    await labOk(['fault', 'hand', 'kill:rs1']);
    const { stdout } = await labOk(['heal', 'hand', 'kill:rs1']);
    expect(stdout).toMatch(
      /rs1 started again\nstill active: what rs1 sends on lan is delayed by 40ms\nstill active: what rs1 sends/,
    );
    const restarted = await pings();
    expect([twice(restarted), shortest(restarted) >= 40]).toEqual([true, true]);
    await labOk(['heal', 'hand', 'delay:rs1=40ms']);
    const again = await pings();
    expect([twice(again), shortest(again) >= 40]).toEqual([true, false]);
    await labOk(['heal', 'hand']);
    const healed = await pings();
    expect([twice(healed), shortest(healed) >= 40]).toEqual([false, false]);
  });

  it('cannot be measured with an unknown client or too many flows', async () => {
    for (const [args, expected] of [
      [['--clients', 'clint'], /has no client "clint"; did you mean "client"\?/],
      [['--flows', '1000'], /--flows must be from 1 to 256, not 1000/],
    ] as const) {
      const { code, stderr } = await lab(['measure', 'hand', '--fault', 'kill:lb1', ...args]);
      expect([code, stderr]).toEqual([2, expect.stringMatching(expected)]);
    }
  });

  it('can be measured over several runs', async () => {
    const { code, stdout } = await lab(['measure', 'hand', '--fault', 'stop:lb1/keepalived', '--runs', '2', '--json']);
    expect([0, 3]).toContain(code); // 3 means that a node stalled
    const measurement = JSON.parse(stdout) as {
      fault: string;
      service: string;
      budgetMs: number;
      error: number;
      metrics: Record<string, { runs: number; min: number; max: number; values: number[] }>;
    };
    expect(measurement).toMatchObject({ fault: 'stop:lb1/keepalived', service: 'web', budgetMs: 687.5 });
    expect(measurement.error).toBeGreaterThanOrEqual(25);
    expect(measurement.metrics['outage']).toMatchObject({ runs: 2 });
    expect(measurement.metrics['outage']?.values).toHaveLength(2);
    expect(measurement.metrics['first advert']?.max).toBeGreaterThan(0);
  });
});

describe('commands that share an exec lane', () => {
  const engine = dockerEngine();
  afterAll(() => engine.close());
  const options = { lane: LOOK } as const;
  const idOf = async (node: string) => {
    const found = (await engine.list('lvslab.lab=hand')).find((c) => c.name === `lvslab.hand.${node}`);
    if (!found) throw new Error(`${node} is gone`);
    return found.id;
  };

  it('run concurrently with separate stdout, stderr and exit codes', async () => {
    const id = await idOf('client');
    const ran = await Promise.all(
      [0, 1, 2, 3].map((n) => engine.exec(id, ['sh', '-c', `seq ${n * 100000}; echo ${n} >&2; exit ${n}`], options)),
    );
    const seq = (most: number) => Array.from({ length: most }, (_, i) => `${i + 1}\n`).join('');
    expect(ran.map((r) => [r.code, r.stderr])).toEqual([0, 1, 2, 3].map((n) => [n, `${n}\n`]));
    for (const n of [0, 1, 2, 3]) expect(ran[n]?.stdout === seq(n * 100000)).toBe(true);
    const missing = await engine.exec(id, ['no-such-program'], options);
    expect([missing.code, missing.stderr]).toEqual([127, 'no-such-program: command not found\n']);
  });

  it('are listed while running and killed when aborted', async () => {
    const id = await idOf('client');
    const stop = new AbortController();
    const tethered = ['nodectl', 'exec', '--tether', '--', 'sleep', '1000'];
    const run = engine.exec(id, tethered, { ...options, signal: stop.signal });
    const running = () => engine.commands(id);
    await eventually(async () => ((await running()).length > 0 ? true : undefined), { within: 5000, every: 20 });
    expect(await running()).toEqual([tethered]);
    stop.abort(new Error('enough'));
    await expect(run).rejects.toThrow('enough');
    expect(
      await eventually(async () => ((await running()).length === 0 ? true : undefined), { within: 5000, every: 20 }),
    ).toBe(true);
  });

  it('fail while the node is paused or stopped, and work again once it is back', async () => {
    const id = await idOf('rs1');
    expect((await engine.exec(id, ['true'], options)).code).toBe(0);
    await engine.pause(id);
    await expect(engine.exec(id, ['true'], options)).rejects.toThrow(/paused/);
    await engine.unpause(id);
    expect((await engine.exec(id, ['true'], options)).code).toBe(0);
    await labOk(['fault', 'hand', 'kill:rs1']);
    await expect(engine.exec(id, ['true'], options)).rejects.toThrow(/ended|not running/);
    await labOk(['heal', 'hand']);
    expect((await engine.exec(await idOf('rs1'), ['true'], options)).code).toBe(0);
  });
});

describe('lab test --retries', () => {
  it('retries a lab after a stall but not after a failed check', async () => {
    // With a zero timeout, a stall can explain the failure.
    const command = 'sleep 2; false';
    const scenario = [{ check: { run: { on: 'client', command, within: '0s' } } }];
    const path = writeLab(folder, { ...fnatFile(), lab: 'still', scenario });
    const report = join(folder, 'still-report');
    const { child, done } = startLab(['test', path, '--retries', '5', '--report', report], { env: TELLS_COMMANDS });
    let pause: Promise<void> | undefined;
    eachCommand(child, (begun) => {
      if (begun.includes(command))
        pause ??= (async () => {
          const node = docker.getContainer('lvslab.still.rs2');
          await node.pause();
          await delay(700); // the duration of the stall
          await node.unpause();
        })();
    });
    const { code, stdout } = await done;
    await pause;
    expect(stdout).toMatch(
      /\?\?\?\? run client [\s\S]*rs2 was stalled[\s\S]*inconclusive: a node was stalled; retrying[\s\S]*FAIL run client/,
    );
    const { retryReasons: earlier, counts } = JSON.parse(readFileSync(join(report, 'results.json'), 'utf8')) as {
      retryReasons: string[];
      counts: object;
    };
    expect(earlier[0]).toContain('rs2 was stalled');
    expect([code, counts]).toEqual([1, { passed: 0, failed: 1, inconclusive: 0, skipped: 0 }]);
  });
});
