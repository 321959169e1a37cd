import { formatMs } from '../net/duration.ts';

/** A time limit and a description of how it was calculated. As an outage, 0 permits no lost request at all. */
export interface Budget {
  readonly ms: number;
  readonly description: string;
  /** The user set this limit, so it gets no tolerance. */
  readonly exact?: true;
}

/** Returns a budget that is described by its label and its duration: `hold time 3.00 s`. */
export function createBudget(label: string, ms: number): Budget {
  return { ms, description: `${label} ${formatMs(ms)}` };
}

/** Puts a reason before the description: `quorum lost: interval 1.00 s`. */
export function withReason(reason: string, { ms, description }: Budget): Budget {
  return { ms, description: `${reason}: ${description}` };
}

/** Adds consecutive budgets, skipping those that do not apply. */
export function addBudgets(...parts: readonly (Budget | false | undefined)[]): Budget {
  const budgets = parts.flatMap((part) => part || []);
  return { ms: budgets.reduce((sum, b) => sum + b.ms, 0), description: budgets.map((b) => b.description).join(' + ') };
}

/** Returns the longer of two budgets, or the first if they are equal. */
export function getLongerBudget(a: Budget, b: Budget): Budget {
  return b.ms > a.ms ? b : a;
}

/** Like `getLongerBudget`, for a list that may be empty. */
export function findLongestBudget(budgets: readonly Budget[]): Budget | undefined {
  return budgets[0] && budgets.reduce(getLongerBudget);
}

/** Repeats a budget: `2 × hello 1.00 s`. */
export function multiplyBudget(count: number, budget: Budget): Budget {
  return count === 1 ? budget : { ms: count * budget.ms, description: `${count} × ${budget.description}` };
}
