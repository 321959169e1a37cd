import { beforeEach, describe, expect, it, vi } from 'vitest';
import type { BalancerAdmin } from '../../../src/nodes/drivers/driver.ts';
import type { ServiceTable } from '../../../src/nodes/drivers/service-table.ts';
import { Testbed } from '../../../src/verify/checks/testbed.ts';

let nowMs = 0;
beforeEach(() => {
  nowMs = 1000;
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  return () => vi.restoreAllMocks();
});

/** Creates a testbed in which every observation and table read takes 100 ms. */
function createFakeTestbed() {
  let readCount = 0;
  const evidence = { write: () => undefined };
  const testbed = new Testbed(
    {} as never,
    {} as never,
    { capture: {}, evidence } as never,
    new AbortController().signal,
  );
  const table = async (): Promise<ServiceTable> => {
    nowMs += 100;
    readCount += 1;
    return { services: [], director: `reading ${readCount}` };
  };
  vi.spyOn(testbed, 'getAdmin').mockReturnValue({ readTable: table } as unknown as BalancerAdmin);
  const observe = (ok: boolean) => async () => {
    nowMs += 100;
    return { ok, actual: `at ${nowMs}` };
  };
  return { bed: testbed, observe };
}

describe('consecutive contracts', () => {
  it('reuse a passing observation for ten times as long as it took', async () => {
    const { bed: testbed, observe } = createFakeTestbed();
    testbed.beginStep(true);
    const first = await testbed.observeCached('nodes', observe(true));
    testbed.beginStep(true);
    nowMs += 999;
    expect(await testbed.observeCached('nodes', observe(true))).toBe(first);
    nowMs += 1;
    expect(await testbed.observeCached('nodes', observe(true))).not.toBe(first);
  });
  it('repeat a failed observation', async () => {
    const { bed: testbed, observe } = createFakeTestbed();
    testbed.beginStep(true);
    await testbed.observeCached('nodes', observe(false));
    expect((await testbed.observeCached('nodes', observe(true))).ok).toBe(true);
  });
  it('do not reuse observations during or across other steps', async () => {
    const { bed: testbed, observe } = createFakeTestbed();
    testbed.beginStep(true);
    const first = await testbed.observeCached('nodes', observe(true));
    const table = await testbed.readTable('lb1', { shared: true });
    testbed.beginStep(false);
    nowMs += 300;
    const during = await testbed.observeCached('nodes', observe(true));
    expect(during).not.toBe(first);
    expect(await testbed.readTable('lb1', { shared: true })).not.toBe(table);
    testbed.beginStep(true);
    expect(await testbed.observeCached('nodes', observe(true))).not.toBe(during);
  });
  it('reuse service tables only on request', async () => {
    const { bed: testbed } = createFakeTestbed();
    testbed.beginStep(true);
    const first = await testbed.readTable('lb1');
    nowMs += 300;
    expect(await testbed.readTable('lb1', { shared: true })).toBe(first);
    expect(await testbed.readTable('lb1')).not.toBe(first);
  });
});
