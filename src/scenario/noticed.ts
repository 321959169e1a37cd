import type { Bed } from '../checks/bed.ts';
import type { Budget } from '../model/check-summary.ts';
import type { StepContext } from './context.ts';
import { longest } from './fault-run.ts';
import { flowsOf, measure, type Outage } from './outage.ts';
import type { Probe } from './probe.ts';

/** How long an open connection may be silent after the service is back: its retransmissions have backed off. */
const FLOW_MS = 6000;

/** What is waited for before an outage is measured; times in microseconds. */
interface Awaited {
  /** The time of the fault, or of its end. */
  readonly since: number;
  /** The time at which everything that it changes has changed. */
  readonly settled: number;
  /** How long clients may get no answer; undefined: their answers are not waited for. */
  readonly budget: Budget | undefined;
  /** Whether the held connections are waited for, too. */
  readonly held: boolean;
}

/**
 * Waits until a client is answered steadily, or should have been long ago, and returns what it has noticed up to that
 * moment: a connection that is lost later, while something else is waited for, would look like a service that does not
 * come back. An answer proves that a held connection survived if the service was back by then, and the change complete.
 */
export async function noticed(
  context: Pick<StepContext, 'stall'> & { readonly bed: Pick<Bed, 'signal'> },
  probe: Pick<Probe, 'samples' | 'steady' | 'heldReported'>,
  { since, settled, budget, held }: Awaited,
): Promise<Outage> {
  const { signal } = context.bed;
  if (budget) {
    const steady = () => probe.steady(settled, longest(budget), signal);
    // A stalled node may make the recovery begin anew: it then gets its whole time once more.
    if (!(await steady()) && (await context.stall()) !== undefined) await steady();
  }
  const outage = measure(probe.samples, since, settled);
  if (!held) return outage;
  const back = Math.max(outage.recoveredAt ?? since, settled);
  await probe.heldReported(back, FLOW_MS, signal);
  return { ...outage, flows: flowsOf(probe.samples, since, back) };
}
