import { eventually } from '../eventually.ts';
import { clientOf } from '../model/lookup.ts';
import type { Service } from '../model/service.ts';
import { ObservationError } from '../plan/hand.ts';
import type { Testbed } from './bed.ts';
import { answersOf, type RequestResult } from './requests.ts';
import { askCommand, type RequestOptions } from './traffic.ts';

/** Caps the connections opened to saturate a server or to observe a weighted scheduling cycle. */
export const MOST_HELD = 500;
const OPEN_MS = 15_000;

/**
 * Opens connections one by one, keeps them open while `whileOpen` runs, and returns their results. Stops early after
 * three failures.
 * @throws ObservationError if opening the connections times out.
 */
export async function hold(
  bed: Testbed,
  service: Service,
  asking: RequestOptions,
  meanwhile: () => Promise<void> = async () => undefined,
): Promise<readonly RequestResult[]> {
  const run = await bed.spawn(clientOf(bed.lab, service).name, askCommand(service, { ...asking, hold: true }));
  let output = '';
  let ended = false;
  run.stdout.on('data', (chunk: Buffer) => {
    output += chunk.toString();
  });
  run.stderr.resume();
  void run.exit.then(() => {
    ended = true;
  });
  const open = await eventually(() => (output.includes('{"held":true}') || ended ? true : undefined), {
    within: OPEN_MS,
    every: 5,
    signal: bed.signal,
  });
  try {
    await meanwhile();
  } finally {
    run.stdin.end();
  }
  if (!open) throw new ObservationError(`timed out after ${OPEN_MS / 1000} s opening connections to ${service.name}`);
  return answersOf(service, output);
}
