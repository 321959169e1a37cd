import { getPrimaryClient } from '../../core/model/lookup.ts';
import type { Service } from '../../core/model/service.ts';
import { pollUntil } from '../../core/util/poll.ts';
import { ObservationError } from '../../deploy/executor.ts';
import { parseServiceRequests, type RequestResult } from './requests.ts';
import type { Testbed } from './testbed.ts';
import { buildRequestCommand, type RequestOptions } from './traffic.ts';

/** Caps the connections opened to saturate a server or to observe a weighted scheduling cycle. */
export const MAX_HELD_CONNECTIONS = 500;
const OPEN_TIMEOUT_MS = 15_000;

/**
 * Opens connections one by one, keeps them open while `whileOpen` runs, and returns their results. Stops early after
 * three failures.
 * @throws ObservationError if opening the connections times out.
 */
export async function holdConnections(
  testbed: Testbed,
  service: Service,
  options: RequestOptions,
  whileOpen: () => Promise<void> = async () => undefined,
): Promise<readonly RequestResult[]> {
  const child = await testbed.spawn(
    getPrimaryClient(testbed.lab, service).name,
    buildRequestCommand(service, { ...options, hold: true }),
  );
  let output = '';
  let exited = false;
  child.stdout.on('data', (chunk: Buffer) => {
    output += chunk.toString();
  });
  child.stderr.resume();
  void child.exit.then(() => {
    exited = true;
  });
  const allOpen = await pollUntil(() => (output.includes('{"held":true}') || exited ? true : undefined), {
    timeoutMs: OPEN_TIMEOUT_MS,
    intervalMs: 5,
    signal: testbed.signal,
  });
  try {
    await whileOpen();
  } finally {
    child.stdin.end();
  }
  if (!allOpen)
    throw new ObservationError(`timed out after ${OPEN_TIMEOUT_MS / 1000} s opening connections to ${service.name}`);
  return parseServiceRequests(service, output);
}
