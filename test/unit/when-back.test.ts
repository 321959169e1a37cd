import { expect, it } from 'vitest';
import { retryWhileEngineDown } from '../../src/engine/when-back.ts';
import { Failure } from '../../src/failure.ts';

const connectionRefused = () => new Failure('no-engine', { address: 'unix:///x', code: 'ECONNREFUSED' });

it('retries until a restarted engine responds', async () => {
  let attempts = 0;
  await retryWhileEngineDown(async () => {
    attempts++;
    if (attempts < 2) throw connectionRefused();
  });
  expect(attempts).toBe(2);
});

it('times out if the engine stays down, and does not retry other errors', async () => {
  await expect(retryWhileEngineDown(async () => Promise.reject(connectionRefused()), 0)).rejects.toThrow(
    'no container engine answers',
  );
  let attempts = 0;
  const pending = retryWhileEngineDown(async () => {
    attempts++;
    throw new Error('other');
  });
  await expect(pending).rejects.toThrow('other');
  expect(attempts).toBe(1);
});
