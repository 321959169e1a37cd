import { PassThrough } from 'node:stream';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { PageMessage } from '../../../src/app/live/messages.ts';
import { LiveRecorder } from '../../../src/app/live/recorder.ts';
import { LabWatcher } from '../../../src/app/live/watcher.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode, getNodeMacs, requireDefined } from '../../../src/core/model/lookup.ts';
import { PacketStore } from '../../../src/core/net/packet-store.ts';
import { realClock } from '../../../src/core/util/clock.ts';
import * as observation from '../../../src/deploy/observe.ts';
import type { ContainerEvent } from '../../../src/runtime/engine/engine.ts';
import * as capturing from '../../../src/runtime/fabric/capture.ts';
import * as discovery from '../../../src/verify/actions/discover-services.ts';
import { fnatLab, labFromYaml, proxyPairLab } from '../../support/lab-fixtures.ts';

const advanceTime = (ms: number) => vi.advanceTimersByTimeAsync(ms);
const nowUs = () => Date.now() * 1000;

interface Program {
  readonly node: string;
  readonly command: readonly string[];
  readonly stdin: PassThrough;
  readonly stdout: PassThrough;
  input: string;
}

let watcher: LabWatcher;

beforeEach(() => vi.useFakeTimers());
afterEach(async () => {
  await Promise.all([watcher.stop(), advanceTime(100)]);
  vi.useRealTimers();
  vi.restoreAllMocks();
});

/** Watches a lab on a fake engine, whose containers have the names of their nodes. The test changes it through `world`. */
async function watchLab(lab: Lab = fnatLab(), exited: readonly string[] = []) {
  const world = { exited, silent: '', weight: 100, active: 0, journal: '', revision: '', commands: [] as string[][] };
  const programs: Program[] = [];
  const messages: PageMessage[] = [];
  const packets = new PacketStore();
  let onEvent = (_: ContainerEvent) => {};
  let onPackets = () => {};
  const execStream = async (node: string, wrapped: readonly string[]) => {
    await realClock.sleep(5);
    const [stdin, stdout] = [new PassThrough(), new PassThrough()];
    const program = { node, command: wrapped.slice(wrapped.indexOf('--') + 1), stdin, stdout, input: '' };
    programs.push(program);
    stdin.on('finish', () => stdout.end());
    stdin.on('data', (chunk) => {
      program.input += chunk;
      if (String(chunk) !== '!' || world.silent === node) return;
      const table = `TCP 192.168.100.254:80 rr\n-> 192.168.100.2:80 Masq ${world.weight} ${world.active} 0 0 n/a 0 0`;
      stdout.write(`${table}\n@ printed ${nowUs()} ${nowUs()} ${program.input.split('!').length - 1}\n\n`);
    });
    return { stdin, stdout, stderr: new PassThrough(), exit: new Promise((resolve) => stdin.on('finish', resolve)) };
  };
  const engine = {
    clock: realClock,
    execStream,
    exec: async () => ({ code: 0, stdout: world.journal }),
    listCommands: async () => world.commands,
    watchEvents: (_: string, listener: typeof onEvent) => {
      onEvent = listener;
      return new Promise(() => {});
    },
  };
  // Test files share their modules, so `vi.mock` would miss those that another file has loaded.
  vi.spyOn(observation, 'inspectDeployment').mockImplementation(async () => {
    const toContainer = (id: string) => {
      const running = !world.exited.includes(id);
      return { id, running, state: running ? 'running' : 'exited', labels: {} };
    };
    const nodes = new Map(lab.nodes.map(({ name }) => [name, toContainer(name)]));
    const revision = world.revision ? toContainer(world.revision) : undefined;
    return { name: lab.name, lab, fabric: toContainer('fabric'), revision, nodes, containers: [] } as never;
  });
  vi.spyOn(capturing, 'startPacketCapture').mockImplementation(async (_engine, _fabric, _segments, sink) => {
    onPackets = sink as () => void;
    const catchUp = async () => ({ timeUs: nowUs(), gaps: [] });
    return Object.assign(packets, { catchUp, close: async () => 0 }) as never;
  });
  const open = vi.spyOn(LiveRecorder, 'open');
  watcher = new LabWatcher(engine as never, lab.name, {
    send: (message) => messages.push(message),
    isPaused: () => false,
    probe: true,
  });
  await advanceTime(100);
  const listRunning = (name: string) => programs.filter((p) => p.command[0] === name && !p.stdin.writableEnded);
  return {
    world,
    packets,
    listRunning,
    getRecorder: (): Promise<LiveRecorder> => open.mock.results.at(-1)?.value,
    getState: () =>
      requireDefined(
        messages.findLast((m) => m.type === 'state'),
        'state',
      ).state,
    getTimeline: () =>
      requireDefined(
        messages.findLast((m) => m.type === 'timeline'),
        'timeline',
      ).timeline,
    /** Returns the events since the last call. */
    takeEvents: () => messages.splice(0).flatMap((m) => (m.type === 'log' ? m.entries.map(({ text }) => text) : [])),
    async emit(kind: ContainerEvent['kind'], id = 'fabric') {
      if (kind === 'exited') for (const { node, stdin } of programs) if (node === id) stdin.end();
      onEvent({ id, kind });
      await advanceTime(100);
    },
    /** Reports a request of the probe, and lets time pass. */
    async respond(thenMs: number) {
      const sample = { target: 0, kind: 'new', n: 1, at: nowUs(), end: nowUs(), lag: 0, ok: true };
      listRunning('probe')[0]?.stdout.write(`${JSON.stringify(sample)}\n`);
      await advanceTime(thenMs);
    },
    async advertise(node: string, thenMs: number) {
      const { id, segment } = requireDefined(lab.vrrp[0], 'instance');
      const [srcMac] = getNodeMacs(getNode(lab, node));
      packets.add({ kind: 'vrrp', timeUs: nowUs(), segment, srcMac, src: '10.0.0.1', id, priority: 100 } as never);
      onPackets();
      await advanceTime(thenMs);
    },
  };
}

describe('the probe', () => {
  it('slows down while the lab is idle, and speeds up when a connection is late', async () => {
    const { listRunning, getState, respond } = await watchLab();
    const getRate = () => [
      listRunning('probe')[0]
        ?.input.match(/(?<=^rate 0 )\d+/gm)
        ?.at(-1),
      getState().probeStatus,
    ];
    for (let second = 0; second < 7; second++) await respond(1000);
    expect(getRate()).toEqual(['1000', 'client sends a request once a second']);
    expect(listRunning('probe')[0]?.input).toContain('hold 0 1 0\n');
    await advanceTime(400);
    expect(getRate()).toEqual(['200', 'client sends a request every 200 ms']);
  });

  it('stops while a test captures all traffic', async () => {
    const { world, listRunning, getState, emit } = await watchLab();
    world.commands = [['capture', '', 'lan']];
    await emit('command');
    expect([listRunning('probe'), getState().probeStatus]).toEqual([[], expect.stringContaining('paused')]);
    world.commands = [];
    await emit('command');
    expect(listRunning('probe')).toHaveLength(1);
  });

  it('runs only on a running client that can reach the VIP', async () => {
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
    const { world, getState, emit } = await watchLab(lab);
    expect(getState().probeStatus).toMatch(/^b sends /);
    world.exited = ['b'];
    await emit('exited', 'b');
    expect(getState().probeStatus).toBe('no client of web is running');
  });

  describe('of a black-box service', () => {
    const declared = proxyPairLab('services: { web: { vip: 10.20.0.10, port: 443 } }');
    const detected: Lab = {
      ...declared,
      blackBoxServices: [{ name: 'web', vip: '10.20.0.10', port: 443, protocol: 'tcp', app: 'https' }],
    };

    it('starts once the protocol is detected, which does not delay the state', async () => {
      vi.spyOn(discovery, 'discoverServices').mockReturnValue(realClock.sleep(500).then(() => detected));
      const { listRunning, getState } = await watchLab(declared);
      expect([listRunning('probe'), getState().probeStatus]).toEqual([[], 'detecting the services']);
      await advanceTime(10_000);
      expect(listRunning('probe').map(({ command }) => command[1])).toEqual(['https']);
      expect(discovery.discoverServices).toHaveBeenCalledOnce();
    });

    it('has the page redrawn with what was discovered', async () => {
      vi.spyOn(discovery, 'discoverServices').mockResolvedValue({ ...detected, source: 'discovered' });
      await watchLab(declared);
      expect(watcher.getInitialMessages()[0]).toMatchObject({ type: 'lab-info', info: { source: 'discovered' } });
    });

    it('changes its protocol if the service was down at first', async () => {
      const discover = vi.spyOn(discovery, 'discoverServices').mockRejectedValue(new Error());
      const { listRunning } = await watchLab(declared);
      const protocols = [];
      for (const lab of [declared, detected]) {
        protocols.push(listRunning('probe').map(({ command }) => command[1]));
        discover.mockResolvedValue(lab);
        await advanceTime(6000);
      }
      expect([...protocols, listRunning('probe').map(({ command }) => command[1])]).toEqual([[], ['http'], ['https']]);
    });
  });
});

describe('a director', () => {
  it('has its weights and counters shown', async () => {
    const { world, getState } = await watchLab();
    for (const change of [{ active: 3 }, { weight: 7 }]) {
      Object.assign(world, change);
      await advanceTime(6000);
      expect(getState().tables[0]?.services[0]?.realServers).toMatchObject([change]);
    }
  });

  it('is not responding while it reports no table', async () => {
    const { world, getState, takeEvents } = await watchLab();
    takeEvents();
    world.silent = 'lb1';
    await advanceTime(8000);
    expect([getState().tables.map(({ node }) => node), takeEvents()]).toEqual([['lb2'], ['lb1 is not responding']]);
    world.silent = '';
    await advanceTime(2000);
    expect(takeEvents()).toEqual(['lb1 is running']);
  });

  it('is reported as exited once, although the engine still lists it as running', async () => {
    const { world, emit, advertise, takeEvents } = await watchLab();
    await advertise('lb1', 100);
    takeEvents();
    await emit('exited', 'lb1');
    world.exited = ['lb1'];
    await emit('other', 'lb1');
    expect(takeEvents()).toEqual(['lb1 has exited', 'VI_1 has no master', 'node lb1 is not running']);
  });

  it('is followed through a restart', async () => {
    const { world, getState, emit, advertise } = await watchLab();
    await advertise('lb1', 100);
    await emit('exited', 'lb2');
    await emit('started', 'lb2');
    world.exited = ['lb1'];
    await emit('exited', 'lb1');
    expect(getState()).toMatchObject({ masters: [{ nodes: [] }] });
    expect(getState().nodes.filter(({ state }) => state !== 'running')).toMatchObject([
      { name: 'lb1', state: 'exited' },
    ]);
    world.exited = [];
    await emit('other', 'lb1');
    await advanceTime(2000);
    expect(getState().tables.map(({ node }) => node)).toEqual(['lb1', 'lb2']);
  });
});

it('tells a takeover from two masters', async () => {
  const { advertise, takeEvents } = await watchLab();
  await advanceTime(7000);
  takeEvents();
  await advertise('lb2', 100);
  expect(takeEvents()).toEqual(['lb2 is master of VI_1']);
  await advertise('lb1', 500);
  expect(takeEvents()).toEqual(['lb1 is master of VI_1']);
  await advertise('lb2', 500);
  await advertise('lb1', 500);
  expect(takeEvents().at(-1)).toBe('lb1 and lb2 are masters of VI_1');
  await advanceTime(5000);
  expect(takeEvents().at(-1)).toBe('VI_1 has no master');
});

it('shows the faults of other processes', async () => {
  const { world, listRunning, getTimeline, takeEvents } = await watchLab();
  takeEvents();
  for (world.journal of ['{"fault":"cut:lb1"}\n', '']) {
    listRunning('sh')[0]?.stdout.write('changed\n');
    await advanceTime(300);
  }
  expect(getTimeline().markers.map(({ kind }) => kind)).toEqual(['fault', 'heal']);
  expect(takeEvents()).toEqual(['cut:lb1 is active', 'cut:lb1 is healed']);
});

it('keeps a bounded history, with the state at its start', async () => {
  const { packets, getRecorder, getTimeline, advertise, respond } = await watchLab();
  const { recording } = await getRecorder();
  const measureAfter = async (seconds: number) => {
    for (let second = 0; second < seconds; second++) await advertise('lb1', 0).then(() => respond(1000));
    return [packets.size, recording.entries('sample').length, recording.entries('table').length];
  };
  expect(await measureAfter(60)).toEqual(await measureAfter(60));
  expect(recording.isCollecting('table', 'lb1')).toBe(true);
  const { startMs, lanes, probes } = getTimeline();
  expect(lanes[0]?.intervals[0]?.startMs).toBeLessThan(startMs);
  expect(probes[0]?.newConnections.durationsTenthMs.length).toBeGreaterThanOrEqual(29);
});

it('replaces its programs after an edit, and ends them when it stops, even while they start', async () => {
  const { world, listRunning, emit } = await watchLab();
  const listPrograms = () => ['probe', 'monitor', 'sh'].flatMap(listRunning);
  const before = listPrograms();
  world.revision = 'second';
  await emit('other');
  expect(listPrograms().map((program) => before.includes(program))).toEqual([false, false, false, false]);
  await advanceTime(100);
  world.revision = 'third';
  watcher.pollNow();
  await advanceTime(1);
  await Promise.all([watcher.stop(), advanceTime(100)]);
  expect(listPrograms()).toEqual([]);
});
