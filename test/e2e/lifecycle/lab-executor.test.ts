import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { NODE_IMAGE_PROGRAMS } from '../../../src/config/derive/scripts.ts';
import { realClock } from '../../../src/core/util/clock.ts';
import { createDockerEngine } from '../../../src/runtime/engine/docker.ts';
import { READ_ONLY_LANE } from '../../../src/runtime/engine/engine.ts';
import {
  ALL_EVIDENCE,
  onContainerCommand,
  readFnatLabFile,
  runLab,
  runLabOk,
  spawnLab,
  TRACE_COMMANDS_ENV,
  writeLab,
} from '../../support/cli.ts';
import { docker, dockerExec, setUpLabSuite } from '../../support/docker.ts';

const folder = setUpLabSuite('executor', (lab) => ['executor', 'stalled'].includes(lab));
beforeAll(async () => {
  await runLabOk(['up', writeLab(folder, { ...readFnatLabFile(), lab: 'executor', scenario: [{ contract: 'web' }] })]);
});
afterAll(async () => {
  await runLabOk(['down', 'executor']);
});

/** Polls the service until it responds, starting immediately. */
const WAIT_FOR_SERVICE = ['timeout', '10', 'sh', '-c', 'until curl -s -m 1 http://192.168.100.254; do sleep 0.1; done'];

it('nodes have every program that `lab import` assumes is installed', async () => {
  const listMissingScript = 'for p; do command -v "$p" > /dev/null || echo "$p"; done';
  expect(
    (await runLabOk(['exec', 'executor', 'lb1', '--', 'sh', '-c', listMissingScript, 'sh', ...NODE_IMAGE_PROGRAMS]))
      .stdout,
  ).toBe('');
});

describe('manually injected faults', () => {
  it('stay active until healed, and healing a killed node restores its links', async () => {
    expect((await runLabOk(['fault', 'executor'])).stdout).toBe('no active faults\n');
    expect((await runLabOk(['fault', 'executor', 'kill:lb1'])).stdout).toMatch(/^\S+Z lb1 is killed\n$/);
    expect((await runLabOk(['fault', 'executor', 'loss:rs1=5%'])).stdout).toContain('rs1 on lan has 5% packet loss');
    expect((await runLabOk(['fault', 'executor'])).stdout).toBe('kill:lb1\nloss:rs1=5%\n');
    const inspectOutput = (await runLabOk(['inspect', 'executor'])).stdout;
    expect(inspectOutput).toMatch(/^active: kill:lb1, loss:rs1=5% \(undo with `lab heal executor`\)$/m);
    expect(inspectOutput).toMatch(/lb1 +director +\w+ +exited/);
    expect((await runLabOk(['exec', 'executor', 'client', '--', ...WAIT_FOR_SERVICE])).stdout).toContain(
      '192.168.100.201:',
    );
    const healOutput = (await runLabOk(['heal', 'executor'])).stdout;
    expect(healOutput).toMatch(/rs1 on lan no longer has packet loss\n.*lb1 is restarted\n$/);
    expect((await runLabOk(['fault', 'executor'])).stdout).toBe('no active faults\n');
    expect((await runLabOk(['inspect', 'executor'])).stdout).not.toContain('active:');
    await runLabOk(['test', 'executor', '--retries', '2']);
  });

  it('are rejected without side effects if invalid', async () => {
    for (const [text, expected] of [
      ['kil:lb1', /unknown fault "kil"; did you mean "kill"\?/],
      ['cut:lb1@wan', /"lb1" has no interface on segment "wan"/],
    ] as const) {
      const { code, stderr } = await runLab(['fault', 'executor', text]);
      expect([code, stderr]).toEqual([2, expect.stringMatching(expected)]);
    }
    const { code, stderr } = await runLab(['fault', 'executor', 'hang:client/kernel']);
    expect([code, stderr]).toEqual([3, expect.stringContaining('client does not run a guest kernel')]);
    expect((await runLabOk(['heal', 'executor'])).code).toBe(0);
  });

  it('report a program that exits again after healing', async () => {
    const execOnRs2 = (...command: readonly string[]) => runLabOk(['exec', 'executor', 'rs2', '--', ...command]);
    await runLabOk(['fault', 'executor', 'stop:rs2/nginx']);
    await execOnRs2('mv', '/etc/nginx/nginx.conf', '/etc/nginx/away');
    const { stdout } = await runLabOk(['heal', 'executor']);
    expect(stdout).toMatch(/nginx on rs2 is restarted\nnginx on rs2 exited again; see `lab logs executor rs2`\n$/);
    await execOnRs2('mv', '/etc/nginx/away', '/etc/nginx/nginx.conf');
    await execOnRs2('svc', 'start', 'nginx');
  });

  it('can be combined on one link and survive a node restart, using an extra hop if netem is unavailable', async () => {
    const ping = async () =>
      (await runLabOk(['exec', 'executor', 'client', '--', 'ping', '-c', '3', '192.168.100.2'])).stdout;
    const hasDuplicates = (output: string) => output.includes('duplicates');
    const minRttMs = (output: string) => Number(/mdev = ([\d.]+)/.exec(output)?.[1]);
    await runLabOk(['fault', 'executor', 'delay:rs1=40ms']);
    const delayed = await ping();
    expect([hasDuplicates(delayed), minRttMs(delayed) >= 40]).toEqual([false, true]);
    await runLabOk(['fault', 'executor', 'duplicate:rs1=100%']);
    const both = await ping();
    expect([hasDuplicates(both), minRttMs(both) >= 40]).toEqual([true, true]);
    await runLabOk(['fault', 'executor', 'kill:rs1']);
    const { stdout } = await runLabOk(['heal', 'executor', 'kill:rs1']);
    expect(stdout).toMatch(
      /rs1 is restarted\nstill active: traffic from rs1 on lan is delayed by 40ms\nstill active: traffic from rs1/,
    );
    const restarted = await ping();
    expect([hasDuplicates(restarted), minRttMs(restarted) >= 40]).toEqual([true, true]);
    await runLabOk(['heal', 'executor', 'delay:rs1=40ms']);
    const duplicatedOnly = await ping();
    expect([hasDuplicates(duplicatedOnly), minRttMs(duplicatedOnly) >= 40]).toEqual([true, false]);
    await runLabOk(['heal', 'executor']);
    const healed = await ping();
    expect([hasDuplicates(healed), minRttMs(healed) >= 40]).toEqual([false, false]);
  });

  it('lift a rate limit while a delay stays on the link', async () => {
    for (const fault of ['delay:lb2=1ms', 'rate:lb2=1mbit']) await runLabOk(['fault', 'executor', fault]);
    await runLabOk(['heal', 'executor', 'rate:lb2=1mbit']);
    const { stdout } = await runLabOk(['exec', 'executor', 'lb2', '--', 'tc', 'qdisc', 'show']);
    await runLabOk(['heal', 'executor']);
    expect(stdout).toContain('delay 1ms');
    expect(stdout).not.toContain('rate');
  });

  it('cannot be measured with an unknown client or too many flows', async () => {
    for (const [args, expected] of [
      [['--clients', 'clint'], /has no client "clint"; did you mean "client"\?/],
      [['--flows', '1000'], /--flows must be between 1 and 256, got 1000/],
    ] as const) {
      const { code, stderr } = await runLab(['measure', 'executor', '--fault', 'kill:lb1', ...args]);
      expect([code, stderr]).toEqual([2, expect.stringMatching(expected)]);
    }
  });

  it('can be measured over several runs', async () => {
    const { code, stdout } = await runLab([
      'measure',
      'executor',
      '--fault',
      'stop:lb1/keepalived',
      '--runs',
      '2',
      '--json',
    ]);
    expect([0, 3]).toContain(code); // 3 means that a node stalled
    const measurement = JSON.parse(stdout) as {
      fault: string;
      service: string;
      budgetMs: number;
      uncertaintyMs: number;
      metrics: Record<string, { runs: number; min: number; max: number; values: number[] }>;
    };
    expect(measurement).toMatchObject({ fault: 'stop:lb1/keepalived', service: 'web', budgetMs: 687.5 });
    expect(measurement.uncertaintyMs).toBeGreaterThanOrEqual(25);
    expect(measurement.metrics['outage']).toMatchObject({ runs: 2 });
    expect(measurement.metrics['outage']?.values).toHaveLength(2);
    expect(measurement.metrics['first advert']?.max).toBeGreaterThan(0);
  });
});

describe('commands that share an exec lane', () => {
  const engine = createDockerEngine();
  afterAll(() => engine.close());
  const options = { lane: READ_ONLY_LANE } as const;
  const getContainerId = async (node: string) => {
    const container = (await engine.list('lvslab.lab=executor')).find((c) => c.name === `lvslab.executor.${node}`);
    if (!container) throw new Error(`${node} is gone`);
    return container.id;
  };

  it('run concurrently with separate stdout, stderr and exit codes', async () => {
    const id = await getContainerId('client');
    const results = await Promise.all(
      [0, 1, 2, 3].map((n) => engine.exec(id, ['sh', '-c', `seq ${n * 100000}; echo ${n} >&2; exit ${n}`], options)),
    );
    const seq = (max: number) => Array.from({ length: max }, (_, i) => `${i + 1}\n`).join('');
    expect(results.map((r) => [r.code, r.stderr])).toEqual([0, 1, 2, 3].map((n) => [n, `${n}\n`]));
    for (const n of [0, 1, 2, 3]) expect(results[n]?.stdout === seq(n * 100000)).toBe(true);
    const missing = await engine.exec(id, ['no-such-program'], options);
    expect([missing.code, missing.stderr]).toEqual([127, 'no-such-program: command not found\n']);
  });

  it('are listed while running and killed when aborted', async () => {
    const id = await getContainerId('client');
    const controller = new AbortController();
    const tethered = ['nodectl', 'exec', '--tether', '--', 'sleep', '1000'];
    const run = engine.exec(id, tethered, { ...options, signal: controller.signal });
    const listRunningCommands = () => engine.listCommands(id);
    await realClock.pollUntil(async () => ((await listRunningCommands()).length > 0 ? true : undefined), {
      timeoutMs: 5000,
      intervalMs: 20,
    });
    expect(await listRunningCommands()).toEqual([tethered]);
    controller.abort(new Error('enough'));
    await expect(run).rejects.toThrow('enough');
    expect(
      await realClock.pollUntil(async () => ((await listRunningCommands()).length === 0 ? true : undefined), {
        timeoutMs: 5000,
        intervalMs: 20,
      }),
    ).toBe(true);
  });

  it('fail while the node is paused or stopped, and work again once it is back', async () => {
    const id = await getContainerId('rs1');
    expect((await engine.exec(id, ['true'], options)).code).toBe(0);
    await engine.pause(id);
    await expect(engine.exec(id, ['true'], options)).rejects.toThrow(/paused/);
    await engine.unpause(id);
    expect((await engine.exec(id, ['true'], options)).code).toBe(0);
    await runLabOk(['fault', 'executor', 'kill:rs1']);
    await expect(engine.exec(id, ['true'], options)).rejects.toThrow(/ended|not running/);
    await runLabOk(['heal', 'executor']);
    expect((await engine.exec(await getContainerId('rs1'), ['true'], options)).code).toBe(0);
  });
});

describe('the CPU weight of a running lab', () => {
  it('is raised during a test only, and its other limits stay', async () => {
    const inspect = async () => (await docker.getContainer('lvslab.executor.rs1').inspect()).HostConfig;
    const before = await inspect();
    const { done } = spawnLab(['test', 'executor']);
    await expect.poll(inspect, { timeout: 30_000 }).toEqual({ ...before, CpuShares: 16 * 1024 });
    await done;
    expect(await inspect()).toEqual({ ...before, CpuShares: 1024 });
  });
});

describe('lab test --retries', () => {
  it('retries a lab after a stall but not after a failed check', async () => {
    // The command succeeds once, but too late because of the stall. In the second attempt it fails.
    const command = 'mkdir /tmp/once && sleep 1';
    const scenario = [{ check: { run: { on: 'client', command, within: '3s' } } }];
    const nodes = { client: { kind: 'client', lan: '10.0.0.1' } };
    const path = writeLab(folder, { lab: 'stalled', segments: { lan: '10.0.0.0/24' }, nodes, scenario } as never);
    await runLabOk(['up', path]);
    const report = join(folder, 'stalled-report');
    const { child, done } = spawnLab(
      ['test', path, '--retries', '5', '--verbose', ...ALL_EVIDENCE, '--report', report],
      {
        env: TRACE_COMMANDS_ENV,
      },
    );
    let pause: Promise<void> | undefined;
    onContainerCommand(child, (startedCommand) => {
      if (startedCommand.includes(command))
        pause ??= (async () => {
          const node = docker.getContainer('lvslab.stalled.client');
          await expect
            .poll(async () => (await dockerExec('lvslab.stalled.client', ['test', '-d', '/tmp/once'])).code, {
              timeout: 10_000,
            })
            .toBe(0);
          await node.pause();
          await delay(4000); // the duration of the stall
          await node.unpause();
        })();
    });
    const { code, stdout } = await done;
    await pause;
    await runLabOk(['down', 'stalled']);
    expect(stdout).toMatch(
      /inconclusive run client[\s\S]*client stalled[\s\S]*inconclusive: a node was stalled; retrying[\s\S]*FAILED run client/,
    );
    const { retryReasons, counts } = JSON.parse(readFileSync(join(report, 'results.json'), 'utf8')) as {
      retryReasons: string[];
      counts: object;
    };
    expect(retryReasons[0]).toContain('client stalled');
    expect(readFileSync(join(report, 'junit.xml'), 'utf8')).toContain('stalled (attempt 1)');
    expect((await runLab(['report', 'replay', join(report, 'attempt-1')])).stdout).toContain('client stalled');
    expect([code, counts]).toEqual([
      1,
      { passed: 0, failed: 1, inconclusive: 0, blocked: 0, warning: 0, measured: 0, skipped: 0 },
    ]);
  });
});
