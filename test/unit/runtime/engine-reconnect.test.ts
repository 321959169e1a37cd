import { expect, it } from 'vitest';
import { createConnectionFailure } from '../../../src/runtime/engine/endpoint.ts';
import { retryWhileEngineDown } from '../../../src/runtime/engine/engine-error.ts';

const connectionRefused = () => createConnectionFailure('unix:///x', 'ECONNREFUSED');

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
    'cannot connect to the container engine',
  );
  let attempts = 0;
  const pending = retryWhileEngineDown(async () => {
    attempts++;
    throw new Error('other');
  });
  await expect(pending).rejects.toThrow('other');
  expect(attempts).toBe(1);
});
