import type { FaultDefinition, FaultParameter } from './fault.ts';

interface ShapingOptions {
  readonly summary: string;
  readonly amount: FaultParameter;
  /** Completes "traffic from NODE on SEGMENT ...". `%` stands for the amount. */
  readonly word: string;
  /** Returns the arguments for netem (tc-netem(8)). */
  readonly netem: (amount: string) => string;
}

/** Defines a fault that shapes a node's outgoing traffic. */
export function defineShapingFault({ summary, amount, word: effectTemplate, netem }: ShapingOptions): FaultDefinition {
  return {
    aim: 'wires',
    amount,
    summary,
    words: (f) => [
      `traffic from ${f.node} on ${f.segments.join(' and ')} ${effectTemplate.replace('%', f.amount ?? '')}`,
      `traffic from ${f.node} on ${f.segments.join(' and ')} is no longer shaped`,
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
