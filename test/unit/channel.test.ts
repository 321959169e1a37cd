import { describe, expect, it } from 'vitest';
import { EventChannel } from '../../src/library/channel.ts';

async function all<T>(heard: AsyncIterable<T>): Promise<readonly T[]> {
  const values: T[] = [];
  for await (const value of heard) values.push(value);
  return values;
}

describe('Channel', () => {
  it('delivers values to each listener at its own pace until it ends', async () => {
    const channel = new EventChannel<number>();
    const [one, other] = [channel.listen(), channel.listen()];
    channel.send(1);
    channel.send(2);
    const heard = all(one);
    channel.send(3);
    channel.end();
    expect(await heard).toEqual([1, 2, 3]);
    expect(await all(other)).toEqual([1, 2, 3]);
  });
  it('delivers nothing from before a listener subscribed or after the end', async () => {
    const channel = new EventChannel<number>();
    channel.send(1);
    const heard = channel.listen();
    channel.send(2);
    channel.end();
    expect(await all(heard)).toEqual([2]);
    expect(await all(channel.listen())).toEqual([]);
  });
  it('wakes a waiting listener', async () => {
    const channel = new EventChannel<string>();
    const heard = channel.listen();
    const next = heard.next();
    channel.send('late');
    expect(await next).toEqual({ done: false, value: 'late' });
    await heard.return?.();
  });
  it('passes every value, but not the end, to the constructor callback', () => {
    const received: number[] = [];
    const channel = new EventChannel<number>((value) => received.push(value));
    channel.send(1);
    channel.end();
    expect(received).toEqual([1]);
  });
});
