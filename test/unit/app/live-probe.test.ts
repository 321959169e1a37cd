import { PassThrough } from 'node:stream';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { LiveProbe } from '../../../src/app/live/probe.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { realClock } from '../../../src/core/util/clock.ts';
import type { LabExecutor } from '../../../src/deploy/executor.ts';
import * as discovery from '../../../src/verify/actions/discover-services.ts';
import { fnatLab, labFromYaml, proxyPairLab } from '../../support/lab-fixtures.ts';

let processes: { readonly command: readonly string[]; readonly stdout: PassThrough; input: string; ended: boolean }[];
let executor: LabExecutor;
let probe: LiveProbe;
const onSample = vi.fn();
const onLate = vi.fn();
const onDiscovery = vi.fn();
/** Returns the commands that each running probe process has received, without their timeouts. */
const listActiveCommands = () => processes.filter((r) => !r.ended).map(({ input }) => input.match(/^\w+ \d+ \d+/gm));
const emitResponse = (child = processes[0]) =>
  child?.stdout.write('{"kind":"new","n":1,"at":1,"end":2,"lag":0,"ok":true,"server":"rs1"}\n');
const advanceTime = (ms: number) => vi.advanceTimersByTimeAsync(ms);

beforeEach(async () => {
  vi.useFakeTimers();
  vi.clearAllMocks();
  processes = [];
  const spawn = async (_node: string, command: readonly string[]) => {
    await new Promise((resolve) => setTimeout(resolve, 5));
    const child = { command, stdout: new PassThrough(), input: '', ended: false };
    processes.push(child);
    const stdin = new PassThrough().on('data', (chunk) => {
      child.input += chunk;
    });
    const exit = new Promise<number>((resolve) =>
      stdin.once('finish', () => {
        child.ended = true;
        resolve(0);
      }),
    );
    return { stdin, stdout: child.stdout, stderr: new PassThrough(), exit };
  };
  const lab = fnatLab();
  const nodes = new Map(lab.nodes.map((n) => [n.name, { running: true }]));
  executor = {
    spawn,
    lab,
    clock: realClock,
    engine: { listCommands: async () => [] },
    running: { nodes, fabric: { id: 'x' } },
  } as unknown as LabExecutor;
  probe = new LiveProbe({ onSample, onLate, onDiscovery });
  await probe.ensureRunning(executor, undefined);
  await advanceTime(10);
});
afterEach(() => {
  probe.stop('over');
  vi.useRealTimers();
});

it('probes once a second, and more often on demand', async () => {
  const commands = ['rate 0 1000', 'hold 0 1'];
  expect([listActiveCommands(), probe.status]).toEqual([[commands], 'client sends a request once a second']);
  probe.setFastMode(true);
  probe.setFastMode(true);
  await advanceTime(10);
  commands.push('rate 0 200');
  expect([listActiveCommands(), probe.status]).toEqual([[commands], 'client sends a request every 200 ms']);
  emitResponse();
  await advanceTime(1);
  expect(onSample).toHaveBeenCalledOnce();
  probe.setFastMode(false);
  await advanceTime(1);
  commands.push('rate 0 1000');
  expect([listActiveCommands(), probe.status]).toEqual([[commands], 'client sends a request once a second']);
});

it('probes only from a running client that can reach the VIP', async () => {
  const lab = labFromYaml(`lab: x
segments: { office: 10.1.0.0/24, branch: 10.2.0.0/24 }
nodes:
  a: { kind: client, office: 10.1.0.48 }
  b: { kind: client, branch: 10.2.0.48 }
  lb: { kind: director, branch: 10.2.0.11 }
  rs: { kind: realserver, branch: 10.2.0.2 }
services:
  web: { vip: 10.2.0.100, port: 80, mode: dr, reals: { rs: 1 } }
`);
  const withRunningNodes = (names: readonly string[]) => ({
    ...executor,
    lab,
    running: { fabric: { id: 'x' }, nodes: new Map(names.map((name) => [name, { running: true }])) },
  });
  const otherProbe = new LiveProbe({ onSample, onLate, onDiscovery });
  await otherProbe.ensureRunning(withRunningNodes(['a', 'b']) as unknown as LabExecutor, undefined);
  expect(otherProbe.status).toMatch(/^b sends /);
  otherProbe.stop('over');
  await otherProbe.ensureRunning(withRunningNodes(['a']) as unknown as LabExecutor, undefined);
  expect(otherProbe.status).toBe('no client of web is running');
});

it('reports a connection as late before it is lost', async () => {
  for (let second = 0; second < 3; second++) {
    emitResponse();
    await advanceTime(1000);
  }
  expect(onLate).not.toHaveBeenCalled();
  await advanceTime(400);
  expect(onLate).toHaveBeenCalledOnce();
});

it('stops all processes, including one that is still starting', async () => {
  probe.stop('paused');
  await probe.ensureRunning(executor, undefined);
  probe.stop('over');
  await advanceTime(10);
  expect([processes.length, listActiveCommands(), probe.status]).toEqual([2, [], 'over']);
});

describe('a black-box service', () => {
  // Test files share their modules, so `vi.mock` would miss those that another file has loaded.
  afterEach(() => vi.restoreAllMocks());
  const declared = proxyPairLab('services: { web: { vip: 10.20.0.10, port: 443 } }');
  const detected: Lab = {
    ...declared,
    blackBoxServices: [{ name: 'web', vip: '10.20.0.10', port: 443, protocol: 'tcp', app: 'https' }],
  };
  const poll = async () => {
    await probe.ensureRunning({ ...executor, lab: declared } as LabExecutor, undefined);
    await advanceTime(10);
    return processes.filter(({ ended }) => !ended).map(({ command }) => command.slice(1, 4).join(' '));
  };

  it('is probed once its protocol is detected, which does not delay the poll', async () => {
    vi.spyOn(discovery, 'discoverServices').mockReturnValue(
      new Promise((resolve) => setTimeout(resolve, 500, detected)),
    );
    expect([await poll(), probe.status]).toEqual([[], 'detecting the services']);
    await advanceTime(500);
    expect(onDiscovery).toHaveBeenCalledOnce();
    expect(await poll()).toEqual(['https 10.20.0.10 443']);
    expect(discovery.discoverServices).toHaveBeenCalledOnce();
  });

  it('is detected again if it was down at first', async () => {
    vi.spyOn(discovery, 'discoverServices')
      .mockRejectedValueOnce(new Error())
      .mockResolvedValueOnce(declared)
      .mockResolvedValue(detected);
    expect([await poll(), await poll(), await poll(), await poll()]).toEqual([
      [],
      [],
      ['http 10.20.0.10 443'],
      ['https 10.20.0.10 443'],
    ]);
  });
});
