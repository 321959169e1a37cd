import type { Amount, FaultStory } from './fault.ts';

/** The definition of a kind of fault that shapes what a node sends. */
interface Shaping {
  readonly summary: string;
  readonly amount: Amount;
  /** The effect in words, with `%` in place of the amount. */
  readonly word: string;
  /** Returns the arguments for netem (tc-netem(8)). */
  readonly netem: (amount: string) => string;
}

/** Returns a kind of fault that shapes what a node sends. */
export function shaping({ summary, amount, word, netem }: Shaping): FaultStory {
  return {
    aim: 'wires',
    amount,
    summary,
    words: (f) => [
      `what ${f.node} sends on ${f.segments.join(' and ')} ${word.replace('%', f.amount ?? '')}`,
      `what ${f.node} sends on ${f.segments.join(' and ')} is no longer shaped`,
    ],
    adverts: () => 'go on',
    routing: () => 'stays',
    serving: () => 'open',
    sparesBackup: false,
    returnsUnaware: () => false,
    staysMaster: () => true,
    node: () => 'runs',
    netem,
  };
}
