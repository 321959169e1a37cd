import { expect, it, vi } from 'vitest';
import { UiHub, type UiHubOptions } from '../../../src/app/live/hub.ts';
import type { PageMessage } from '../../../src/app/live/messages.ts';
import { LABEL } from '../../../src/core/model/docker-labels.ts';
import type { ContainerEvent, Engine } from '../../../src/runtime/engine/engine.ts';

it('lists a lab started by another process on the engine event, without waiting for the next poll', async () => {
  const names: string[] = [];
  let emitEvent = (_: ContainerEvent) => {};
  const list = async () => names.map((name) => ({ name: `lvslab.${name}`, labels: { [LABEL.lab]: name } }));
  const follow = (_label: string, onEvent: typeof emitEvent, signal: AbortSignal) => {
    emitEvent = onEvent;
    return new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve()));
  };
  const messages: PageMessage[] = [];
  const engine = { list, watchEvents: follow } as unknown as Engine;
  const hub = new UiHub({ engine, files: { available: [] }, probe: true } as unknown as UiHubOptions);
  hub.join({ send: (message) => messages.push(message) });
  const waitOptions = { timeout: 5000, interval: 10 }; // Half the polling interval.
  await vi.waitFor(() => expect(messages).toMatchObject([{ type: 'labs', labs: [] }]), waitOptions);
  names.push('mine');
  emitEvent({ id: 'x', kind: 'other' });
  await vi.waitFor(
    () => expect(messages.at(-1)).toMatchObject({ type: 'labs', labs: [{ name: 'mine' }] }),
    waitOptions,
  );
  await hub.close();
});
