import { beforeEach, describe, expect, it, vi } from 'vitest';
import { Testbed } from '../../src/checks/bed.ts';
import type { BalancerAdmin } from '../../src/drivers/driver.ts';
import type { ServiceTable } from '../../src/drivers/service-table.ts';

let now = 0;
beforeEach(() => {
  now = 1000;
  vi.spyOn(performance, 'now').mockImplementation(() => now);
  return () => vi.restoreAllMocks();
});

/** Creates a testbed in which every observation and table read takes 100 ms. */
function bedOf() {
  let read = 0;
  const evidence = { write: () => undefined };
  const bed = new Testbed({} as never, {} as never, { wire: {}, evidence } as never, new AbortController().signal);
  const table = async (): Promise<ServiceTable> => {
    now += 100;
    read += 1;
    return { services: [], director: `reading ${read}` };
  };
  vi.spyOn(bed, 'control').mockReturnValue({ table } as unknown as BalancerAdmin);
  const look = (ok: boolean) => async () => {
    now += 100;
    return { ok, seen: `at ${now}` };
  };
  return { bed, look };
}

describe('consecutive contracts', () => {
  it('reuse a passing observation for ten times as long as it took', async () => {
    const { bed, look } = bedOf();
    bed.begins(true);
    const first = await bed.shared('nodes', look(true));
    bed.begins(true);
    now += 999;
    expect(await bed.shared('nodes', look(true))).toBe(first);
    now += 1;
    expect(await bed.shared('nodes', look(true))).not.toBe(first);
  });
  it('repeat a failed observation', async () => {
    const { bed, look } = bedOf();
    bed.begins(true);
    await bed.shared('nodes', look(false));
    expect((await bed.shared('nodes', look(true))).ok).toBe(true);
  });
  it('do not reuse observations during or across other steps', async () => {
    const { bed, look } = bedOf();
    bed.begins(true);
    const first = await bed.shared('nodes', look(true));
    const table = await bed.table('lb1', { shared: true });
    bed.begins(false);
    now += 300;
    const during = await bed.shared('nodes', look(true));
    expect(during).not.toBe(first);
    expect(await bed.table('lb1', { shared: true })).not.toBe(table);
    bed.begins(true);
    expect(await bed.shared('nodes', look(true))).not.toBe(during);
  });
  it('reuse service tables only on request', async () => {
    const { bed } = bedOf();
    bed.begins(true);
    const first = await bed.table('lb1');
    now += 300;
    expect(await bed.table('lb1', { shared: true })).toBe(first);
    expect(await bed.table('lb1')).not.toBe(first);
  });
});
