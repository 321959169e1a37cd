import type { ProbeSample } from '../recording/entries.ts';
import { type Capture, type ConnectionHop, isRequestFrame, TRACE_WINDOW_US, toHops, traceRequest } from './hops.ts';
import { isHeld } from './samples.ts';

/** Returns the path of a probe's request. A held connection has none, because its handshake succeeded long before it broke. */
export function traceSample(capture: Capture, client: string, sample: ProbeSample): readonly ConnectionHop[] {
  if (isHeld(sample)) return [];
  const frames = capture.packets({ startUs: sample.at, endUs: sample.at + TRACE_WINDOW_US }).filter(isRequestFrame);
  const request = toHops(capture, frames).find(({ frame, from }) => from === client && frame.srcPort === sample.port);
  return request ? traceRequest(capture, request.frame) : [];
}
