import { expect, it } from 'vitest';
import { whenBack } from '../../src/engine/when-back.ts';
import { Failure } from '../../src/failure.ts';

const noEngine = () => new Failure('no-engine', { address: 'unix:///x', code: 'ECONNREFUSED' });

it('retries until a restarted engine responds', async () => {
  let tries = 0;
  await whenBack(async () => {
    tries++;
    if (tries < 2) throw noEngine();
  });
  expect(tries).toBe(2);
});

it('times out if the engine stays down, and does not retry other errors', async () => {
  await expect(whenBack(async () => Promise.reject(noEngine()), 0)).rejects.toThrow('no container engine answers');
  let tries = 0;
  const other = whenBack(async () => {
    tries++;
    throw new Error('other');
  });
  await expect(other).rejects.toThrow('other');
  expect(tries).toBe(1);
});
