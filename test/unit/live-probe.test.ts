import { PassThrough } from 'node:stream';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { LiveProbe } from '../../src/live/probe.ts';
import type { LabExecutor } from '../../src/plan/hand.ts';
import { fnatLab, labOf } from './lab.ts';

let runs: { readonly command: readonly string[]; readonly stdout: PassThrough; ended: boolean }[];
let hand: LabExecutor;
let probe: LiveProbe;
const heard = vi.fn();
const late = vi.fn();
/** Returns the interval in milliseconds and the number of long-lived connections of each running probe process. */
const paces = () => runs.filter((r) => !r.ended).map(({ command }) => [command[4], command[6]]);
const answer = (run = runs[0]) =>
  run?.stdout.write('{"kind":"new","n":1,"at":1,"end":2,"lag":0,"ok":true,"server":"rs1"}\n');
const passed = (ms: number) => vi.advanceTimersByTimeAsync(ms);

beforeEach(async () => {
  vi.useFakeTimers();
  vi.clearAllMocks();
  runs = [];
  const spawn = async (_node: string, command: readonly string[]) => {
    await new Promise((resolve) => setTimeout(resolve, 5));
    const run = { command, stdout: new PassThrough(), ended: false };
    runs.push(run);
    const stdin = new PassThrough();
    const exit = new Promise<number>((end) =>
      stdin.once('finish', () => {
        run.ended = true;
        end(0);
      }),
    );
    return { stdin, stdout: run.stdout, stderr: new PassThrough(), exit };
  };
  const lab = fnatLab();
  const nodes = new Map(lab.nodes.map((n) => [n.name, { running: true }]));
  hand = {
    spawn,
    lab,
    engine: { commands: async () => [] },
    running: { nodes, fabric: { id: 'x' } },
  } as unknown as LabExecutor;
  probe = new LiveProbe({ sample: heard, late });
  await probe.keep(hand, undefined);
  await passed(10);
});
afterEach(() => {
  probe.stop('over');
  vi.useRealTimers();
});

it('probes once a second, and more often on demand', async () => {
  expect([paces(), probe.words]).toEqual([[['1000', '1']], 'client asks once a second']);
  probe.hurry(true);
  probe.hurry(true);
  await passed(10);
  expect([paces(), probe.words]).toEqual([
    [
      ['1000', '1'],
      ['200', '0'],
    ],
    'client asks every 200 ms',
  ]);
  answer(runs[1]);
  await passed(1);
  expect(heard).toHaveBeenCalledOnce();
  probe.hurry(false);
  await passed(1);
  expect([paces(), probe.words]).toEqual([[['1000', '1']], 'client asks once a second']);
});

it('probes only from a running client that can reach the VIP', async () => {
  const lab = labOf(`lab: x
segments: { office: 10.1.0.0/24, branch: 10.2.0.0/24 }
nodes:
  a: { kind: client, office: 10.1.0.48 }
  b: { kind: client, branch: 10.2.0.48 }
  lb: { kind: director, branch: 10.2.0.11 }
  rs: { kind: realserver, branch: 10.2.0.2 }
services:
  web: { vip: 10.2.0.100, port: 80, mode: dr, reals: { rs: 1 } }
`);
  const running = (names: readonly string[]) => ({
    ...hand,
    lab,
    running: { fabric: { id: 'x' }, nodes: new Map(names.map((name) => [name, { running: true }])) },
  });
  const other = new LiveProbe({ sample: heard, late });
  await other.keep(running(['a', 'b']) as unknown as LabExecutor, undefined);
  expect(other.client).toBe('b');
  other.stop('over');
  await other.keep(running(['a']) as unknown as LabExecutor, undefined);
  expect(other.words).toBe('no client of web runs');
});

it('reports a connection as late before it is lost', async () => {
  for (let second = 0; second < 3; second++) {
    answer();
    await passed(1000);
  }
  expect(late).not.toHaveBeenCalled();
  await passed(400);
  expect(late).toHaveBeenCalledOnce();
});

it('stops all processes, including one that is still starting', async () => {
  probe.hurry(true);
  probe.stop('over');
  await passed(10);
  expect([runs.length, paces(), probe.words]).toEqual([2, [], 'over']);
});
