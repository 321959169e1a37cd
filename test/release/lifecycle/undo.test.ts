import { existsSync, readFileSync, renameSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { readLab } from '../../../src/config/read.ts';
import type { EventSink } from '../../../src/core/events.ts';
import { realClock } from '../../../src/core/util/clock.ts';
import { createDockerEngine } from '../../../src/runtime/engine/docker.ts';
import { testLab } from '../../../src/verify/scenario/test-lab.ts';
import {
  type CliResult,
  type LabFile,
  onContainerCommand,
  REAL_TIME,
  readFnatLabFile,
  runLab,
  runLabOk,
  spawnLab,
  TRACE_COMMANDS_ENV,
  writeLab,
} from '../../support/cli.ts';
import { listLabContainerNames, setUpLabSuite } from '../../support/docker.ts';

const folder = setUpLabSuite('undo', (name) => name.startsWith('undo-'));
process.env['TMPDIR'] = folder; // the library's default location for reports
afterAll(async () => {
  const names = new Set((await listLabContainerNames()).flatMap((c) => /lvslab\.(undo-[a-z0-9-]+)/.exec(c)?.[1] ?? []));
  if (names.size > 0) await runLabOk(['down', ...names]);
});

/** Time allowed for a killed CLI's commands to exit. A command server that never got a request exits after 30 s. */
const CLEANUP_TIMEOUT_MS = 40_000;

/** Lists the commands running through exec in a lab's containers, such as programs, captures and changes. */
async function listRunningCommands(name: string): Promise<readonly string[]> {
  const engine = createDockerEngine();
  try {
    const containers = await engine.list(`lvslab.lab=${name}`);
    return (await Promise.all(containers.map((c) => engine.listCommands(c.id)))).flat().map((argv) => argv.join(' '));
  } finally {
    engine.close();
  }
}

/** Runs the CLI and signals it once its container commands or its output have matched all the patterns, in order. */
async function interrupt(
  args: readonly string[],
  signal: NodeJS.Signals,
  patterns: readonly RegExp[],
): Promise<CliResult> {
  const { child, done } = spawnLab(args, { env: TRACE_COMMANDS_ENV });
  const remaining = [...patterns];
  const advance = (text: string) => {
    if (!remaining[0]?.test(text)) return;
    remaining.shift();
    if (remaining.length === 0) child.kill(signal);
  };
  onContainerCommand(child, advance);
  child.stdout?.on('data', (chunk: Buffer) => OUTPUT_LINES.includes(remaining[0]) && advance(chunk.toString()));
  const outcome = await done;
  expect(remaining).toEqual([]);
  return outcome;
}

/** Interrupts the CLI midway, then asserts that the lab has no active faults or leftover commands. */
async function expectCleanAfterInterrupt(
  name: string,
  args: readonly string[],
  signal: NodeJS.Signals,
  patterns: readonly RegExp[],
): Promise<void> {
  const { code, stderr } = await interrupt(args, signal, patterns);
  if (signal === 'SIGINT') expect([code, stderr]).toEqual([130, expect.stringMatching(/lab: interrupted\n$/)]);
  else await runLabOk(['heal', name]);
  expect((await runLabOk(['fault', name])).stdout).toBe('no active faults\n');
  const isIdle = async () => ((await listRunningCommands(name)).length === 0 ? true : undefined);
  if (!(await realClock.pollUntil(isIdle, { timeoutMs: CLEANUP_TIMEOUT_MS, intervalMs: 50 })))
    expect(await listRunningCommands(name)).toEqual([]);
}

/** Returns a pattern for a command that changes the lab and contains `fragment`. */
function matchChange(fragment: string): RegExp {
  return new RegExp(`--lab-change.*${fragment}`);
}
const REQUEST_COMMAND = /curl-batch\.sh | request /;
/** Printed once a fault is active. From then on the CLI only reads streams, so it may start no further command. */
const FAULT_LINE = /^ {2}fault /m;
const TAKEOVER_LINE = /^ {2}passed failover\.garp /m;
const OUTPUT_LINES: readonly (RegExp | undefined)[] = [FAULT_LINE, TAKEOVER_LINE];

/** Reads a catalogue lab file as a plain object. */
function readCatalogueLabFile(name: string): LabFile {
  return parse(readFileSync(`labs/${name}/lab.yaml`, 'utf8')) as LabFile;
}

function withService(name: string, overrides: object, scenario: readonly unknown[]): LabFile {
  const file = readFnatLabFile();
  const { health: _, ...web } = file.services['web'] ?? {};
  return { ...file, lab: name, services: { web: { ...web, ...overrides } }, scenario: [...scenario] };
}

/** A lab for each kind of step, and when to interrupt it: while it makes a change and while the change is active. */
const STEPS: readonly (readonly [LabFile, readonly (readonly RegExp[])[]])[] = [
  [
    withService('undo-contract', { scheduler: 'mh' }, [{ contract: 'web' }]),
    [[matchChange('netctl add'), REQUEST_COMMAND], [matchChange('ipvsadm -R sh -d')]],
  ],
  [
    withService('undo-drain', { scheduler: 'fo', reals: { rs1: 200, rs2: 100 } }, [{ contract: 'web' }]),
    [[matchChange('ipvsadm -R sh -e'), REQUEST_COMMAND]],
  ],
  [
    { ...readCatalogueLabFile('persistence'), lab: 'undo-persistence', scenario: [{ persistence: 'alone' }] },
    [[REQUEST_COMMAND]],
  ],
  [withService('undo-arp', {}, [{ arp: { address: '192.168.100.254', from: 'client', replies: 1 } }]), [[/ arping /]]],
  [withService('undo-check', {}, [{ check: { responds: 'web', within: '30s' } }]), [[REQUEST_COMMAND]]],
  [
    withService('undo-cut', {}, [{ fault: { inject: 'cut:client@lan', service: 'web', outage: 'until-healed' } }]),
    [[matchChange('link set')], [FAULT_LINE]],
  ],
  [
    { ...readFnatLabFile(), lab: 'undo-health', scenario: [{ fault: { inject: 'stop:rs1/nginx', service: 'web' } }] },
    [[matchChange('svc stop')], [FAULT_LINE]],
  ],
  [
    withService('undo-fault', {}, [{ fault: { inject: 'kill:lb1', service: 'web' } }]),
    [[matchChange('kill -s TERM 1')], [FAULT_LINE]],
  ],
];

describe('a step', () => {
  it.each(STEPS.map(([file, interruptPoints]) => ({ file, name: file.lab, interruptPoints })))(
    '$name is undone when interrupted at $interruptPoints, and the lab still passes',
    async ({ file, name, interruptPoints }) => {
      await runLabOk(['up', writeLab(folder, file), '--no-wait']);
      for (const patterns of interruptPoints)
        for (const signal of ['SIGINT', 'SIGKILL'] as const)
          await expectCleanAfterInterrupt(name, ['test', name, '--verbose'], signal, patterns);
      await runLabOk(['test', name, '--retries', '2']);
      await runLabOk(['down', name]);
    },
    600_000,
  );
});

describe('a user command in an interrupted step', () => {
  const NAME = 'undo-run';

  it('is killed along with its child processes', async () => {
    const scenario = [{ run: { on: 'rs1', command: '(sleep 300; svc stop nginx); true' } }];
    await runLabOk(['up', writeLab(folder, withService(NAME, {}, scenario)), '--no-wait']);
    for (const signal of ['SIGINT', 'SIGKILL'] as const)
      await expectCleanAfterInterrupt(NAME, ['test', NAME], signal, [/sleep 300/]);
    await runLabOk(['down', NAME]);
  }, 240_000);
});

describe('a fault', () => {
  const NAME = 'undo-faults';
  const file = { ...readFnatLabFile(), lab: NAME, scenario: [{ contract: 'web' }] };
  const FAULTS = [
    'cut:lb1@lan',
    'delay:rs1=20ms',
    'reset:rs1',
    'drain:rs1',
    'flap:rs1',
    'slow:rs1',
    'drop-egress:rs2',
    'stop:lb1/keepalived',
    'kill:rs2',
    'pause:lb2',
    'cpu-limit:rs1',
  ];

  afterAll(async () => {
    await runLabOk(['down', NAME]);
  });

  // After either signal, a fault is undone from its journal entry.
  it(
    'is undone when lab measure receives SIGINT or SIGKILL',
    async () => {
      await runLabOk(['up', writeLab(folder, file), '--no-wait']);
      for (const [i, fault] of FAULTS.entries()) {
        const signal = i % 2 === 0 ? 'SIGKILL' : 'SIGINT';
        const journalEntry = new RegExp(`journal.sh add .*${fault.replaceAll('/', '\\\\?/')}`);
        await expectCleanAfterInterrupt(NAME, ['measure', NAME, '--fault', fault, '--runs', '1'], signal, [
          journalEntry,
          / --time | request |--lab-change/,
        ]);
      }
      await runLabOk(['test', NAME, '--retries', '2']);
      // Each run may leave a command server behind until it times out.
    },
    FAULTS.length * (10_000 + CLEANUP_TIMEOUT_MS),
  );
});

describe('the next test', () => {
  const NAME = 'undo-leftover';
  afterAll(() => runLabOk(['down', NAME]));

  it.each([
    ['cut:lb1', 'folder'],
    ['pause:lb1', 'name'],
    ['kill:lb1', 'folder'],
  ])(
    'undoes %s of a killed test if the lab is given by %s, and keeps the faults of the user',
    async (inject, givenBy) => {
      const file = readFnatLabFile();
      const nodes = { ...file.nodes, spare: { kind: 'host', lan: '192.168.100.77' } };
      const path = writeLab(folder, { ...file, nodes, lab: NAME, scenario: [{ fault: inject }] });
      await runLabOk(['up', path, '--recreate']);
      await runLabOk(['fault', NAME, 'drop-egress:spare']);
      const argument = givenBy === 'name' ? NAME : dirname(path);
      await interrupt(['test', argument, '--verbose'], 'SIGKILL', [FAULT_LINE]);
      expect((await runLabOk(['fault', NAME])).stdout).toBe(`drop-egress:spare\n${inject}\n`);

      const { stdout } = await runLabOk(['test', argument, '--verbose']);
      expect(stdout).toContain(`undoing what an earlier test left in ${NAME}: ${inject}\n`);
      expect(stdout).toContain('with active faults or changes (drop-egress:spare)');
      expect((await runLabOk(['fault', NAME])).stdout).toBe('drop-egress:spare\n');
      expect((await runLab(['exec', NAME, 'spare', '--', 'ping', '-c1', '-w1', '192.168.100.11'])).code).toBe(1);
    },
    240_000,
  );

  it('does not leave clients with the address of the backup that had taken over', async () => {
    const scenario = [{ fault: { inject: 'cut:lb1', during: [{ master: 'lb2', for: '3s' }] } }];
    const path = writeLab(folder, { ...readFnatLabFile(), lab: NAME, scenario });
    await runLabOk(['up', path, '--recreate']);
    await interrupt(['test', NAME, '--verbose'], 'SIGKILL', [TAKEOVER_LINE]);
    expect((await runLabOk(['test', NAME])).stdout).toContain('undoing what an earlier test left');
  }, 240_000);
});

describe('a failure while writing the report', () => {
  const NAME = 'undo-report';
  const scenario = [{ check: { responds: 'web', within: '30s' }, probe: false }];

  it('still removes the lab if the report folder disappears', async () => {
    const path = writeLab(folder, { ...readFnatLabFile(), lab: NAME, scenario });
    const report = join(folder, 'gone');
    const { child, done } = spawnLab(['test', path, ...REAL_TIME, '--report', report], { env: TRACE_COMMANDS_ENV });
    onContainerCommand(child, (command) => {
      // Rename atomically. Deleting file by file would race with the CLI writing new files.
      if (REQUEST_COMMAND.test(command) && existsSync(report)) renameSync(report, `${report}-elsewhere`);
    });
    const { code, stderr } = await done;
    expect([code, stderr]).toEqual([3, expect.stringContaining('no such file or directory')]);
    expect(await listLabContainerNames(NAME)).toEqual([]);
  });

  it('still removes the lab and saves the results if engine requests fail', async () => {
    const loaded = readLab(writeLab(folder, { ...readFnatLabFile(), lab: NAME, scenario }));
    if (!loaded.ok) throw new Error('the lab is invalid');
    const engine = createDockerEngine();
    let isScenarioDone = false;
    const failingEngine = new Proxy(engine, {
      get(target, key) {
        if (isScenarioDone && (key === 'info' || key === 'logs')) return () => Promise.reject(new Error(`no ${key}`));
        const value = Reflect.get(target, key) as unknown;
        return typeof value === 'function' ? value.bind(target) : value;
      },
    });
    const report = join(folder, 'drop-egress');
    const run = {
      lab: loaded.value,
      argument: NAME,
      alreadyRunning: false,
      report,
      keep: false,
      bail: false,
      bootTimeoutMs: 60_000,
      clock: 'real' as const,
    };
    const emit: EventSink = (event) => {
      isScenarioDone ||= event.type === 'check';
    };
    const { failure } = await testLab(failingEngine, run, emit, new AbortController().signal);
    engine.close();
    expect(String(failure)).toContain('no logs');
    expect(await listLabContainerNames(NAME)).toEqual([]);
    const { counts } = JSON.parse(readFileSync(join(report, 'results.json'), 'utf8')) as { counts: object };
    expect(counts).toEqual({
      passed: 12,
      failed: 0,
      inconclusive: 0,
      blocked: 0,
      warning: 0,
      measured: 0,
      skipped: 0,
    });
  });
});
