// The checks that a fault is what its name says. They judge the lab and not the cluster, so they never fail: without a pass,
// the step is inconclusive.

import { faultDefinitions, listSilentSegments } from '../../cluster/faults/definitions.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getNode, getNodeMacs } from '../../core/model/lookup.ts';
import type { Fault } from '../../core/model/step.ts';
import { formatMs } from '../../core/net/duration.ts';
import type { Packet } from '../../core/net/packet.ts';
import { formatList, pluralize } from '../../core/text/format.ts';
import { sum } from '../../core/util/lists.ts';
import { createInjectAction } from '../actions/faults.ts';
import { MAX_TRANSIT_US } from '../analysis/hops.ts';
import { citeFrames } from '../analysis/traffic.ts';
import { isAdvertSentBy } from '../analysis/vrrp-sender.ts';
import type { Recording } from '../recording/recording.ts';
import type { Check, Evaluation } from './check.ts';

/** Checks that a fault was injected. Its injector has confirmed that in the node or the fabric, and the capture must agree. */
export function buildEffectCheck(fault: Fault): Check {
  const [expected] = faultDefinitions[fault.kind].describe(fault);
  const evaluate = (recording: Recording): Evaluation =>
    findBrokenSilence(recording, fault) ?? { verdict: 'passed', actual: expected };
  return { id: 'fault.effect', subject: fault.text, expected, evaluate };
}

/** Checks that the faults which silence a node have done so until now. */
export function buildSilenceChecks(lab: Lab, faults: readonly Fault[]): readonly Check[] {
  return faults.flatMap((fault) => {
    const segments = [...new Set(listSilentSegments(lab, fault))];
    if (segments.length === 0) return [];
    const [state] = faultDefinitions[fault.kind].describe(fault);
    const expected = `no frame from ${fault.node} is captured on ${formatList(segments)} while ${state}`;
    const evaluate = (recording: Recording): Evaluation =>
      findBrokenSilence(recording, fault) ?? { verdict: 'passed', actual: 'no frames' };
    return { id: 'fault.silence', subject: fault.text, expected, evaluate };
  });
}

/**
 * Returns an inconclusive result if the capture has a frame that a fault must have stopped.
 * @throws ObservationError if the injection failed.
 */
function findBrokenSilence(recording: Recording, fault: Fault): Evaluation | undefined {
  const { startUs, endUs, silencedUs = endUs } = recording.result(createInjectAction(fault)).value;
  const segments = listSilentSegments(recording.lab, fault);
  if (segments.length === 0) return undefined;
  const node = getNode(recording.lab, fault.node);
  const macs = getNodeMacs(node);
  const isFromNode = (p: Packet) => (p.kind === 'vrrp' ? isAdvertSentBy(node, p) : macs.includes(p.srcMac));
  // The frames that another fault delays are still on the link.
  const delays = recording.faultsAt().filter((other) => other.node === fault.node && other.kind === 'delay');
  const inFlightMs = sum(delays.map((delay) => faultDefinitions.delay.getAddedLatencyMs?.(delay) ?? 0));
  const sinceUs = silencedUs + 1000 * inFlightMs;
  const sent = recording.packets({ startUs: sinceUs - MAX_TRANSIT_US }).filter(isFromNode);
  const frames = omitFlooded(sent, segments).filter(({ timeUs }) => timeUs > sinceUs);
  const [first] = frames;
  if (!first) return undefined;
  const offset = formatMs((first.timeUs - startUs) / 1000);
  return {
    verdict: 'inconclusive',
    final: true,
    actual: `${fault.text} was not silent: ${first.segment} has ${pluralize(frames.length, 'frame')} with the address of ${node.name}, the first ${offset} after the fault`,
    ...citeFrames(frames),
  };
}

/** Returns the frames on silent segments, without the copies that a switch has made of frames on the node's other links. */
function omitFlooded(frames: readonly Packet[], silentSegments: readonly string[]): readonly Packet[] {
  const lastSentUs = new Map<string, number>();
  return frames.filter(({ segment, kind, srcMac, dstMac, timeUs }) => {
    const key = `${kind} ${srcMac} ${dstMac}`;
    if (silentSegments.includes(segment)) return timeUs - (lastSentUs.get(key) ?? -Infinity) > MAX_TRANSIT_US;
    lastSentUs.set(key, timeUs);
    return false;
  });
}
