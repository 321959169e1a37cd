import type { Testbed } from '../collect/testbed.ts';

/** Does something in the lab, such as sending requests or injecting a fault. It reports facts and evaluates nothing. */
export interface Action<T = unknown> {
  /** Identifies the action's results within a step. */
  readonly name: string;
  /** If set, the action runs again at this interval for as long as the checks of its stage are undecided. */
  readonly repeatMs?: number;
  /**
   * Returns a JSON value, which is added to the recording.
   * @throws ObservationError if the action fails. Checks that read its result are then inconclusive.
   */
  readonly run: (testbed: Testbed) => Promise<T>;
}
