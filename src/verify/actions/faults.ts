import type { Fault } from '../../core/model/fault.ts';
import { healFault, injectFault } from '../../deploy/faults/active.ts';
import { faultDefinitions } from '../../nodes/faults/definitions.ts';
import type { Testbed } from '../collect/testbed.ts';
import type { TimeRange } from '../recording/recording.ts';
import type { Action } from './action.ts';

/** Injects a fault. The result is the interval within which it took effect. */
export function createInjectAction(fault: Fault): Action<TimeRange> {
  return {
    name: `inject ${fault.text}`,
    run: async (testbed) => {
      if (faultDefinitions[fault.kind].getNodeEffect(fault) !== 'running') testbed.unwatchNode(fault.node);
      return recordChange(testbed, fault, await injectFault(testbed, fault), false);
    },
  };
}

/** Heals a fault that this step injected. The result is the interval within which the change took effect. */
export function createHealAction(fault: Fault): Action<TimeRange> {
  return {
    name: `heal ${fault.text}`,
    run: async (testbed) => {
      testbed.recording.result(createInjectAction(fault)); // throws if there is nothing to heal
      const window = await recordChange(testbed, fault, await healFault(testbed, fault, testbed.bootTimeoutMs), true);
      await testbed.watchNodes();
      return window;
    },
  };
}

async function recordChange(testbed: Testbed, fault: Fault, timeUs: number, healed: boolean): Promise<TimeRange> {
  const text = faultDefinitions[fault.kind].describe(fault)[healed ? 1 : 0];
  testbed.record({ kind: 'fault', timeUs, text, healed });
  testbed.emit({ type: 'fault', lab: testbed.lab.name, text, timeUs, ...(healed ? { healed } : {}) });
  return { startUs: timeUs, endUs: Math.max(timeUs, await testbed.sync()) };
}
