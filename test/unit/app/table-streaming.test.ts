import { PassThrough } from 'node:stream';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { ServiceTableStreams } from '../../../src/app/live/poll.ts';
import type { LabExecutor } from '../../../src/deploy/executor.ts';
import { ipvs } from '../../../src/nodes/drivers/ipvs/driver.ts';
import type { ServiceTable } from '../../../src/nodes/drivers/table-entry.ts';

/** What `monitor` prints (images/node/src/monitor/ipvs.c). */
const tableOutput = (weight: number) => `TCP 10.0.0.100:80 wrr persistent 50
-> 10.0.0.2:80 Masq ${weight} 3 215 10 n/a 9 4
-> 10.0.0.3:80 Tunnel 1 0 0 0 gue:6080:-c 0 0
FWM 7 IPv6 rr
-> [2001:db8::2]:0 Route 1 0 0 0 n/a 0 0

`;
const { tableWatch } = ipvs;
if (!tableWatch) throw new Error('the IPVS driver must support table streaming');

it('parses rates, tunnels, persistence and firewall marks from a streamed table', () =>
  expect(tableWatch.parse(tableOutput(100))).toMatchObject({
    services: [
      {
        protocol: 'tcp',
        address: '10.0.0.100',
        port: 80,
        scheduler: 'wrr',
        persistence: 50,
        realServers: [
          {
            address: '10.0.0.2',
            forward: 'Masq',
            weight: 100,
            activeConnections: 3,
            upper: 9,
            lower: 4,
            rate: { connections: 10 },
          },
          { address: '10.0.0.3', forward: 'Tunnel (gue:6080:-c)', weight: 1 },
        ],
      },
      {
        protocol: 'fwm',
        address: '7',
        family: 6,
        realServers: [{ address: '2001:db8::2', port: 0, forward: 'Route' }],
      },
    ],
  }));

describe('table streaming', () => {
  let reportedWeights: (number | undefined)[];
  let processes: { readonly stdout: PassThrough; readonly end: (code: number) => void }[];
  let executor: LabExecutor;
  let tables: ServiceTableStreams;
  const firstWeight = (table: ServiceTable | undefined) => table?.services[0]?.realServers[0]?.weight;
  const queryTable = () => tables.getTable(executor, 'lb1', tableWatch);

  beforeEach(() => {
    vi.useFakeTimers();
    reportedWeights = [];
    processes = [];
    const spawn = () => {
      const stdout = new PassThrough();
      const exit = new Promise<number>((end) => processes.push({ stdout, end }));
      return Promise.resolve({ stdin: new PassThrough(), stdout, stderr: new PassThrough(), exit });
    };
    executor = { spawn } as unknown as LabExecutor;
    tables = new ServiceTableStreams((_, table) => reportedWeights.push(firstWeight(table)));
  });
  afterEach(() => {
    tables.close();
    vi.useRealTimers();
  });

  it('uses a single process and reports each update', async () => {
    const first = queryTable();
    await vi.advanceTimersByTimeAsync(10);
    processes[0]?.stdout.write(tableOutput(100));
    expect(firstWeight(await first)).toBe(100);
    processes[0]?.stdout.write(tableOutput(7));
    await vi.advanceTimersByTimeAsync(10);
    expect(firstWeight(await queryTable())).toBe(7);
    expect([reportedWeights, processes.length]).toEqual([[100, 7], 1]);
  });

  it('stops a process that starts after the stream was closed', async () => {
    const { spawn } = executor;
    const onStdinClosed = vi.fn();
    executor = {
      spawn: async (...args: Parameters<LabExecutor['spawn']>) => {
        await new Promise((resolve) => setTimeout(resolve, 5));
        const child = await spawn(...args);
        child.stdin.once('finish', onStdinClosed);
        return child;
      },
    } as unknown as LabExecutor;
    void queryTable();
    tables.close();
    await vi.advanceTimersByTimeAsync(10);
    expect(onStdinClosed).toHaveBeenCalled();
  });

  it('has no table while the director is silent or prints invalid output, or after the process exits', async () => {
    const first = queryTable();
    await vi.advanceTimersByTimeAsync(3100);
    expect(await first).toBeUndefined();
    processes[0]?.stdout.write(tableOutput(100));
    await vi.advanceTimersByTimeAsync(3100);
    processes[0]?.stdout.write('TCP nonsense\n\n');
    processes[0]?.stdout.write(tableOutput(7));
    await vi.advanceTimersByTimeAsync(10);
    processes[0]?.end(137);
    await vi.advanceTimersByTimeAsync(10);
    expect(reportedWeights).toEqual([100, undefined, 7, undefined]);
    void queryTable();
    await vi.advanceTimersByTimeAsync(10);
    expect(processes.length).toBe(2);
  });
});
