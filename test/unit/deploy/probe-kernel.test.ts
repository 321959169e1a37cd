import { expect, it } from 'vitest';
import { realClock } from '../../../src/core/util/clock.ts';
import { probeKernel } from '../../../src/deploy/kernels/choose-kernels.ts';
import { DEFAULT_DRIVER, drivers } from '../../../src/programs/drivers/index.ts';
import type { Engine } from '../../../src/runtime/engine/engine.ts';

it('gives a reason if a kernel probe fails without output', async () => {
  const engine = {
    info: async () => ({}),
    clock: realClock,
    runOnce: async () => ({ code: 1, stdout: '' }),
  } as unknown as Engine;
  const { usable, reason } = await probeKernel(engine, 'host', drivers[DEFAULT_DRIVER], { skipCache: true });
  expect({ usable, reason }).toEqual({ usable: false, reason: 'the probe printed nothing' });
});
