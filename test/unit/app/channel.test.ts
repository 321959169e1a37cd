import { describe, expect, it } from 'vitest';
import { EventChannel } from '../../../src/app/library/channel.ts';

async function collectAll<T>(listener: AsyncIterable<T>): Promise<readonly T[]> {
  const values: T[] = [];
  for await (const value of listener) values.push(value);
  return values;
}

describe('Channel', () => {
  it('delivers values to each listener at its own pace until it ends', async () => {
    const channel = new EventChannel<number>();
    const first = channel.listen();
    const second = channel.listen();
    channel.send(1);
    channel.send(2);
    const received = collectAll(first);
    channel.send(3);
    channel.end();
    expect(await received).toEqual([1, 2, 3]);
    expect(await collectAll(second)).toEqual([1, 2, 3]);
  });
  it('delivers nothing from before a listener subscribed or after the end', async () => {
    const channel = new EventChannel<number>();
    channel.send(1);
    const listener = channel.listen();
    channel.send(2);
    channel.end();
    expect(await collectAll(listener)).toEqual([2]);
    expect(await collectAll(channel.listen())).toEqual([]);
  });
  it('wakes a waiting listener', async () => {
    const channel = new EventChannel<string>();
    const listener = channel.listen();
    const next = listener.next();
    channel.send('late');
    expect(await next).toEqual({ done: false, value: 'late' });
    await listener.return?.();
  });
  it('passes every value, but not the end, to the constructor callback', () => {
    const received: number[] = [];
    const channel = new EventChannel<number>((value) => received.push(value));
    channel.send(1);
    channel.end();
    expect(received).toEqual([1]);
  });
});
