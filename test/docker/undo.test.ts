import { existsSync, readFileSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { dockerEngine } from '../../src/engine/docker.ts';
import type { EventSink } from '../../src/events.ts';
import { eventually } from '../../src/eventually.ts';
import { readLab } from '../../src/lab/read.ts';
import { testLab } from '../../src/scenario/test-lab.ts';
import {
  type CliResult,
  eachCommand,
  fnatFile,
  type LabFile,
  labOk,
  startLab,
  TELLS_COMMANDS,
  writeLab,
} from '../lab.ts';
import { containersOf, leavesNothing } from './state.ts';

const folder = leavesNothing('undo', (name) => name.startsWith('undo-'));
process.env['TMPDIR'] = folder; // the default location for reports
afterAll(async () => {
  const names = new Set((await containersOf()).flatMap((c) => /lvslab\.(undo-[a-z0-9-]+)/.exec(c)?.[1] ?? []));
  if (names.size > 0) await labOk(['down', ...names]);
});

/** Time allowed for a killed CLI's commands to exit. A command server that never got a request exits after 30 s. */
const ENDING_MS = 40_000;

/** Lists the commands running through exec in a lab's containers, such as programs, captures and changes. */
async function commandsIn(name: string): Promise<readonly string[]> {
  const engine = dockerEngine();
  try {
    const all = await engine.list(`lvslab.lab=${name}`);
    return (await Promise.all(all.map((c) => engine.commands(c.id)))).flat().map((words) => words.join(' '));
  } finally {
    engine.close();
  }
}

/** Runs the CLI and signals it once it has started container commands that match all the patterns, in order. */
async function interrupt(
  args: readonly string[],
  signal: NodeJS.Signals,
  patterns: readonly RegExp[],
): Promise<CliResult> {
  const { child, done } = startLab(args, { env: TELLS_COMMANDS });
  const open = [...patterns];
  eachCommand(child, (command) => {
    if (!open[0]?.test(command)) return;
    open.shift();
    if (open.length === 0) child.kill(signal);
  });
  const outcome = await done;
  expect(open).toEqual([]);
  return outcome;
}

/** Interrupts the CLI midway, then asserts that the lab has no active faults or leftover commands. */
async function undone(
  name: string,
  args: readonly string[],
  signal: NodeJS.Signals,
  patterns: readonly RegExp[],
): Promise<void> {
  const { code, stderr } = await interrupt(args, signal, patterns);
  if (signal === 'SIGINT') expect([code, stderr]).toEqual([130, expect.stringMatching(/lab: interrupted\n$/)]);
  else await labOk(['heal', name]);
  expect((await labOk(['fault', name])).stdout).toBe('no active faults\n');
  const none = async () => ((await commandsIn(name)).length === 0 ? true : undefined);
  if (!(await eventually(none, { within: ENDING_MS, every: 50 }))) expect(await commandsIn(name)).toEqual([]);
}

/** Returns a pattern for a command that changes the lab and contains `fragment`. */
function making(word: string): RegExp {
  return new RegExp(`LAB_CHANGE=1.*${word}`);
}
const ASKS = / request /;

/** Reads a catalogue lab file as a plain object. */
function catalogued(name: string): LabFile {
  return parse(readFileSync(`labs/${name}/lab.yaml`, 'utf8')) as LabFile;
}

function withService(name: string, more: object, scenario: readonly unknown[]): LabFile {
  const file = fnatFile();
  const { health: _, ...web } = file.services['web'] ?? {};
  return { ...file, lab: name, services: { web: { ...web, ...more } }, scenario: [...scenario] };
}

/** A lab for each kind of step, and when to interrupt it: while it makes a change and while the change is active. */
const STEPS: readonly (readonly [LabFile, readonly (readonly RegExp[])[]])[] = [
  [
    withService('undo-contract', { scheduler: 'mh' }, [{ contract: 'web' }]),
    [[making('addr add'), ASKS], [making('ipvsadm -d')]],
  ],
  [
    withService('undo-drain', { scheduler: 'fo', reals: { rs1: 200, rs2: 100 } }, [{ contract: 'web' }]),
    [[making('ipvsadm -e'), ASKS]],
  ],
  [{ ...catalogued('persistence'), lab: 'undo-persistence', scenario: [{ persistence: 'alone' }] }, [[ASKS]]],
  [withService('undo-arp', {}, [{ arp: { address: '192.168.100.254', from: 'client', replies: 1 } }]), [[/ arping /]]],
  [withService('undo-check', {}, [{ check: { responds: 'web', within: '30s' } }]), [[ASKS]]],
  [
    withService('undo-cut', {}, [{ cut: { service: 'web', node: 'client', links: ['lan'], expect: 'unreachable' } }]),
    [[making('link set')], [making('link set'), ASKS]],
  ],
  [
    { ...fnatFile(), lab: 'undo-health', scenario: [{ health: { service: 'web', stop: 'rs1' } }] },
    [[making('svc stop')], [making('svc stop'), /ipvsadm -Ln/]],
  ],
  [
    withService('undo-fault', {}, [{ fault: { inject: 'kill:lb1', service: 'web' } }]),
    [[making('kill -s TERM 1')], [making('kill -s TERM 1'), /ip -json|ipvsadm -Ln|date/]],
  ],
];

describe('a step', () => {
  it.concurrent.each(STEPS.map(([file, places]) => ({ file, name: file.lab, places })))(
    '$name is undone when interrupted at $places, and the lab still passes',
    async ({ file, name, places }) => {
      await labOk(['up', writeLab(folder, file), '--no-wait']);
      for (const patterns of places)
        for (const signal of ['SIGINT', 'SIGKILL'] as const) await undone(name, ['test', name], signal, patterns);
      await labOk(['test', name, '--retries', '2']);
      await labOk(['down', name]);
    },
    600_000,
  );
});

describe('a user command in an interrupted step', () => {
  const NAME = 'undo-run';

  it('is killed along with its child processes', async () => {
    const scenario = [{ run: { on: 'rs1', command: '(sleep 300; svc stop nginx); true' } }];
    await labOk(['up', writeLab(folder, withService(NAME, {}, scenario)), '--no-wait']);
    for (const signal of ['SIGINT', 'SIGKILL'] as const) await undone(NAME, ['test', NAME], signal, [/sleep 300/]);
    await labOk(['down', NAME]);
  }, 240_000);
});

describe('a fault', () => {
  const NAME = 'undo-faults';
  const file = { ...fnatFile(), lab: NAME, scenario: [{ contract: 'web' }] };
  const FAULTS = [
    'cut:lb1@lan',
    'delay:rs1=20ms',
    'reset:rs1',
    'drain:rs1',
    'flap:rs1',
    'slow:rs1',
    'mute:rs2',
    'stop:lb1/keepalived',
    'kill:rs2',
    'pause:lb2',
    'starve:rs1',
  ];

  afterAll(async () => {
    await labOk(['down', NAME]);
  });

  it.each(['SIGINT', 'SIGKILL'] as const)(
    'is undone when lab measure receives %s',
    async (signal) => {
      await labOk(['up', writeLab(folder, file), '--no-wait']);
      for (const fault of FAULTS) {
        const stands = new RegExp(`journal.sh add .*${fault.replaceAll('/', '\\\\?/')}`);
        await undone(NAME, ['measure', NAME, '--fault', fault, '--runs', '1'], signal, [
          stands,
          / date | request |LAB_CHANGE/,
        ]);
      }
      await labOk(['test', NAME, '--retries', '2']);
      // Each run may leave a command server behind until it times out.
    },
    FAULTS.length * (10_000 + ENDING_MS),
  );
});

describe('a failure while writing the report', () => {
  const NAME = 'undo-report';
  const scenario = [{ check: { responds: 'web', within: '30s' } }];

  it('still removes the lab if the report folder disappears', async () => {
    const path = writeLab(folder, { ...fnatFile(), lab: NAME, scenario });
    const report = join(folder, 'gone');
    const { child, done } = startLab(['test', path, '--report', report], { env: TELLS_COMMANDS });
    eachCommand(child, (command) => {
      // Rename atomically. Deleting file by file would race with the CLI writing new files.
      if (ASKS.test(command) && existsSync(report)) renameSync(report, `${report}-elsewhere`);
    });
    const { code, stderr } = await done;
    expect([code, stderr]).toEqual([3, expect.stringContaining('no such file or directory')]);
    expect(await containersOf(NAME)).toEqual([]);
  });

  it('still removes the lab and saves the results if engine requests fail', async () => {
    const read = readLab(writeLab(folder, { ...fnatFile(), lab: NAME, scenario }));
    if (!read.ok) throw new Error('the lab is invalid');
    const engine = dockerEngine();
    let over = false;
    const mute = new Proxy(engine, {
      get(of, key) {
        if (over && (key === 'info' || key === 'logs')) return () => Promise.reject(new Error(`no ${key}`));
        const value = Reflect.get(of, key) as unknown;
        return typeof value === 'function' ? value.bind(of) : value;
      },
    });
    const report = join(folder, 'mute');
    const run = {
      lab: read.value,
      argument: NAME,
      runs: false,
      report,
      keep: false,
      bail: false,
      bootDeadline: 60_000,
    };
    const emit: EventSink = (event) => {
      over ||= event.type === 'check';
    };
    const { failure } = await testLab(mute, run, emit, new AbortController().signal);
    engine.close();
    expect(String(failure)).toContain('no logs');
    expect(await containersOf(NAME)).toEqual([]);
    const { counts } = JSON.parse(readFileSync(join(report, 'results.json'), 'utf8')) as { counts: object };
    expect(counts).toEqual({ passed: 1, failed: 0, inconclusive: 0, skipped: 0 });
  });
});
