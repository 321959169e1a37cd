import { defineShapingFault } from '../netem-definition.ts';

/** Frames from the node are limited to a rate. */
export const rateFault = defineShapingFault({
  summary: "limit the node's outgoing bandwidth",
  amount: { expects: 'a rate such as 1mbit', defaultValue: '1mbit', isValid: (t) => /^\d+(k|m|g)?bit$/.test(t) },
  effectTemplate: 'is limited to %',
  netem: (rate) => `rate ${rate}`,
});
