import { once } from 'node:events';
import { PassThrough } from 'node:stream';
import { expect, it } from 'vitest';
import { INTERRUPTED } from '../../../src/core/errors/failure.ts';
import { Guest } from '../../../src/runtime/virtual/guest.ts';

/** Connects a guest to a fake kernel, which the test drives. Its clock starts at 0. */
function connect(timeoutMs = 60_000) {
  const link = { stdin: new PassThrough(), stdout: new PassThrough(), stderr: new PassThrough() };
  const guest = new Guest({ ...link, exit: new Promise(() => undefined), resize: () => Promise.resolve() }, timeoutMs);
  /** Ends a turn, and returns until when the next one may run. */
  const endTurn = async (timeUs: number) => {
    const frame = Buffer.alloc(24 + 16);
    frame.writeBigInt64LE(BigInt(timeUs));
    frame.write('T', 8);
    frame.writeUInt32LE(16, 20);
    link.stdout.write(frame);
    const [message] = (await once(link.stdin, 'data')) as [Buffer];
    return Number(message.readBigInt64LE(message.length - 24));
  };
  return { guest, link, endTurn };
}

it('lets the guest run only until the next timer', async () => {
  const { guest, endTurn } = connect();
  const wokenMs: number[] = [];
  const sleep = async (delayMs: number) => guest.clock.sleep(delayMs).then(() => wokenMs.push(guest.clock.nowMs()));
  void sleep(200).then(() => sleep(50));
  expect(await endTurn(0)).toBe(200_001);
  expect(await endTurn(200_000)).toBe(250_001);
  await endTurn(250_000);
  expect(wokenMs).toEqual([200, 250]);
  guest.close();
});

it('does not start a turn during real input or output', async () => {
  const { guest, endTurn } = connect();
  const realWork = new Promise((resolve) => setTimeout(resolve, 20));
  void guest.hold(realWork).then(() => guest.clock.sleep(7));
  expect(await endTurn(0)).toBe(7001);
  guest.close();
});

it.each([
  ['guest-stalled', () => undefined],
  ['guest-exited', (stdout: PassThrough) => stdout.end()],
])('ends jobs and waits after %s', async (reason, act) => {
  const { guest, link } = connect(50);
  const waits = Promise.all([guest.startJob('S', ['true']).exit, guest.clock.sleep(3_600_000)]);
  act(link.stdout);
  expect(await waits).toEqual([137, undefined]);
  expect(guest.ended.reason).toMatchObject({ reason });
});

it('ends after an interrupt, even if the kernel never ends its turn', async () => {
  const { guest } = connect();
  const controller = new AbortController();
  guest.endAfterAbort(controller.signal);
  const job = guest.startJob('X', ['sleep', '100']);
  controller.abort(INTERRUPTED);
  expect(guest.ended.aborted).toBe(false);
  expect(await job.exit).toBe(137);
  expect(guest.ended.reason).toBe(INTERRUPTED);
});
