import type { FaultDefinition, FaultParameter } from './fault.ts';

interface ShapingOptions {
  readonly summary: string;
  readonly amount: FaultParameter;
  /** Completes "traffic from NODE on SEGMENT ...". `%` stands for the amount. */
  readonly effectTemplate: string;
  /** Returns the arguments for netem (tc-netem(8)). */
  readonly netem: (amount: string) => string;
}

/** Defines a fault that shapes a node's outgoing traffic. */
export function defineShapingFault({ summary, amount, effectTemplate, netem }: ShapingOptions): FaultDefinition {
  return {
    targetKind: 'links',
    amount,
    summary,
    describe: (f) => [
      `traffic from ${f.node} on ${f.segments.join(' and ')} ${effectTemplate.replace('%', f.amount ?? '')}`,
      `traffic from ${f.node} on ${f.segments.join(' and ')} is no longer shaped`,
    ],
    getAdvertEffect: () => 'continue',
    getRoutingEffect: () => 'unchanged',
    getServerEffect: () => 'unbounded',
    isHarmlessOnBackup: false,
    maySkipGarpOnRecovery: () => false,
    staysMaster: () => true,
    getNodeEffect: () => 'running',
    netem,
  };
}
