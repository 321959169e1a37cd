import { getEventListeners } from 'node:events';
import { expect, it, vi } from 'vitest';
import { Notifier, realClock } from '../../../src/core/util/clock.ts';

const HOUR_MS = 3_600_000;

it('evaluates a condition at first and after each notification, then lets go of the signal', async () => {
  const notifier = new Notifier(realClock);
  const { signal } = new AbortController();
  const condition = vi.fn(() => false);
  const waiting = notifier.waitUntil(condition, { timeoutMs: HOUR_MS, signal });
  notifier.notify();
  condition.mockReturnValue(true);
  expect(await waiting).toBe(true);
  expect([condition.mock.calls.length, getEventListeners(signal, 'abort')]).toEqual([2, []]);
});

it('returns false on timeout', async () =>
  expect(await new Notifier(realClock).waitUntil(() => false, { timeoutMs: 1 })).toBe(false));

it('throws when aborted', async () => {
  const controller = new AbortController();
  const waiting = new Notifier(realClock).waitUntil(() => false, { timeoutMs: HOUR_MS, signal: controller.signal });
  controller.abort(new Error('interrupted'));
  await expect(waiting).rejects.toThrow('interrupted');
});
