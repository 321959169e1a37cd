import type { Budget } from '../../core/model/check-summary.ts';
import type { Testbed } from '../checks/testbed.ts';
import { maxOutageObservationMs } from './fault-run.ts';
import { measureHeldConnections, measureOutage, type Outage } from './outage.ts';
import type { Probe } from './probe.ts';
import type { StepContext } from './step-context.ts';

/** How long an open connection may stay silent after recovery, due to retransmission backoff. */
const HELD_CONNECTION_TIMEOUT_MS = 6000;

interface OutageWaitOptions {
  /** When the fault was injected or healed. */
  readonly sinceUs: number;
  /** When all of its effects were complete. */
  readonly settledUs: number;
  /** The allowed outage. If undefined, do not wait for recovery. */
  readonly budget: Budget | undefined;
  /** Whether to also wait for the held connections. */
  readonly waitForHeld: boolean;
}

/**
 * Waits until the service responds steadily or is long overdue, then measures the outage. It measures immediately,
 * because an unrelated later loss would look like a failure to recover. A held connection survived if it got a response
 * after both the recovery and `settledUs`.
 */
export async function observeOutage(
  context: Pick<StepContext, 'findStall'> & { readonly testbed: Pick<Testbed, 'signal'> },
  probe: Pick<Probe, 'samples' | 'waitUntilSteady' | 'waitForHeldResults'>,
  { sinceUs, settledUs, budget, waitForHeld }: OutageWaitOptions,
): Promise<Outage> {
  const { signal } = context.testbed;
  if (budget) {
    const waitForRecovery = () => probe.waitUntilSteady(settledUs, maxOutageObservationMs(budget), signal);
    // A stall can restart the recovery, so allow the full time once more.
    if (!(await waitForRecovery()) && (await context.findStall()) !== undefined) await waitForRecovery();
  }
  const outage = measureOutage(probe.samples, sinceUs, settledUs);
  if (!waitForHeld) return outage;
  const recoveredUs = Math.max(outage.recoveredAtUs ?? sinceUs, settledUs);
  await probe.waitForHeldResults(recoveredUs, HELD_CONNECTION_TIMEOUT_MS, signal);
  return { ...outage, flows: measureHeldConnections(probe.samples, sinceUs, recoveredUs) };
}
