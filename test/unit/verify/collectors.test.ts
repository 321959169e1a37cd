import { mkdtempSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { LABEL } from '../../../src/core/model/docker-labels.ts';
import { Redactor } from '../../../src/core/text/secrets.ts';
import { realClock } from '../../../src/core/util/clock.ts';
import { waitForTimerCycle } from '../../../src/verify/actions/settle.ts';
import { Testbed } from '../../../src/verify/collect/testbed.ts';
import { Evidence } from '../../../src/verify/results/evidence.ts';
import { oneServerLab } from '../../support/lab-fixtures.ts';

const formatTable = (weight: number, connections = 0) =>
  `TCP 10.0.0.100:80 rr\n-> 10.0.0.3:80 Route ${weight} ${connections} 0 0 n/a 0 0\n@ printed`;
const formatLogLine = (seconds: number, text: string) => `1970-01-01T00:00:0${seconds}.000123456Z ${text}\r\n`;

/** Starts the collectors of a lab in which only the director runs. The test controls it through `node`. */
async function startCollectors({ kernel = 'qemu', pressure = 0, captureError = '' } = {}) {
  const node = { table: formatTable(1), log: formatLogLine(1, 'booted') };
  const streams = new Map<string, PassThrough>();
  const engine = {
    clock: realClock,
    exec: async () => ({ code: 0, stdout: `some avg10=90.00 avg60=${pressure} avg300=90.00\n` }),
    logs: async (_: string, { follow }: { follow: boolean }) => {
      const stream = new PassThrough();
      stream.write(node.log);
      streams.set('log', stream);
      return follow ? stream : stream.end();
    },
    execStream: async (_: string, command: string[]) => {
      const [stdin, stdout] = [new PassThrough(), new PassThrough()];
      let requests = 0;
      streams.set(command[command.indexOf('--') + 1] ?? '', stdout);
      if (command.includes('heartbeat')) stdout.write('{"at":1000,"late":0,"jitter":0}\n');
      stdin.on('data', () => stdout.write(`${node.table} 5 6 ${++requests}\n\n`));
      return { stdin, stdout, stderr: new PassThrough(), exit: Promise.resolve(0) };
    },
  };
  const running = { lab: oneServerLab(''), nodes: new Map([['lb', { id: 'lb', labels: { [LABEL.kernel]: kernel } }]]) };
  const testbed = new Testbed(engine as never, running as never, new AbortController().signal, {
    capture: {
      catchUp: async () => ({ timeUs: 500_000, gaps: [], error: captureError }),
      discardBefore: () => undefined,
    } as never,
    evidence: new Evidence(mkdtempSync(join(tmpdir(), 'lvslab-')), new Redactor().addSecret('hunter22')),
    emit: () => undefined,
    bootTimeoutMs: 0,
  });
  await testbed.beginStep(0);
  const print = (program: string, text: string) => nextTurn(streams.get(program)?.write(text));
  const exit = (program: string) => nextTurn(streams.get(program)?.end());
  return { testbed, recording: testbed.recording, node, print, exit };
}

describe('the table collector', () => {
  it('records changes other than counters before a refresh returns', async () => {
    const { testbed, recording, node } = await startCollectors();
    for (node.table of [formatTable(1, 50), '@ unchanged', formatTable(0)]) await testbed.refresh();
    expect(recording.entries('table').map((e) => e.table.services[0]?.realServers[0]?.weight)).toEqual([1, 0]);
  });

  it.each(['@ failed', 'TCP nonsense\n@ printed'])('has no table after %j until it reads one', async (output) => {
    const { testbed, recording, node, exit } = await startCollectors();
    node.table = output;
    await testbed.refresh();
    expect(() => recording.table('lb')).toThrow('the table collector on lb ended');
    node.table = formatTable(1);
    expect(await testbed.waitUntil((r) => r.isCollecting('table', 'lb'), 10_000)).toBe(true);
    await exit('monitor');
    expect(recording.isCollecting('table', 'lb')).toBe(false);
  });
});

it('stops waiting for the timers once the capture, and with it the time, has stopped', async () => {
  const { testbed } = await startCollectors({ captureError: 'packet capture stopped' });
  await expect(waitForTimerCycle(testbed)).rejects.toThrow('packet capture stopped');
});

describe('the heartbeat collector', () => {
  it('waits for stalls and jitter, and ignores an intended pause', async () => {
    const { testbed, recording, print } = await startCollectors();
    setTimeout(print, 20, 'heartbeat', 'error\n{"at":400000,"late":150000}\n{"at":500000,"late":0,"jitter":7100}\n');
    await testbed.waitForStallReports();
    expect(recording.entries('jitter')).toMatchObject([{ startUs: 1000, timeUs: 500_000, delayMs: 7 }]);
    testbed.unwatchNode('lb');
    await print('heartbeat', '{"at":900000,"late":300000}\n');
    expect(recording.entries('stall')).toMatchObject([{ node: 'lb', startUs: 250_000, timeUs: 400_000 }]);
  });
});

describe('the log collector', () => {
  it('records each line once across a restart, and saves no secret', async () => {
    const { testbed, recording, node, exit } = await startCollectors();
    await exit('log');
    node.log += formatLogLine(2, 'key hunter22');
    await testbed.watchNodes();
    await nextTurn();
    expect(recording.logs('lb').map((line) => `${line.timeUs} ${line.text}`)).toEqual([
      '1000123 booted',
      '2000123 key hunter22',
    ]);
    expect(readFileSync(join(testbed.evidence.folder, 'recording.ndjson'), 'utf8')).toContain('"key ********"');
  });

  it('gives up on a flood', async () => {
    const { testbed, recording, print } = await startCollectors();
    await print('log', formatLogLine(2, 'x'.repeat(1_000_000)).repeat(12));
    await testbed.watchNodes();
    expect(recording.entries('log')).toHaveLength(10);
    expect(() => recording.logs('lb')).toThrow('the log of lb is too large to record');
  });

  it.each([
    ['qemu', 20, [6_500_123]],
    ['qemu', 19, []],
    ['host', 90, []],
  ])('on %s at a CPU pressure of %i%% turns a late keepalived into stalls %j', async (kernel, pressure, startsUs) => {
    const { recording, print } = await startCollectors({ kernel, pressure });
    await print('log', formatLogLine(9, 'A thread timer expired 2.5 seconds ago'));
    expect(recording.entries('stall').map((stall) => stall.startUs)).toEqual(startsUs);
  });
});
