import { hostname } from 'node:os';
import { expect, it } from 'vitest';
import { describeCurrentProcess, getProcessLiveness } from '../../../src/deploy/lab-lock.ts';

it('detects whether the lock owner is running only if it is on this machine', () => {
  expect(getProcessLiveness(describeCurrentProcess())).toBe('running');
  // Linux PIDs never exceed 2^22.
  expect(getProcessLiveness(`process 99999999 on ${hostname()}, since 2026-01-01T00:00:00Z`)).toBe('exited');
  expect(getProcessLiveness(`process ${process.pid} on elsewhere, since 2026-01-01T00:00:00Z`)).toBe('unknown');
  expect(getProcessLiveness('somebody')).toBe('unknown');
});
