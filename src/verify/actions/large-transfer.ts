import type { Lab } from '../../core/model/lab.ts';
import { findRoutingDomain } from '../../core/model/lookup.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { dependsOnClientAddress } from '../analysis/client-addresses.ts';
import type { RequestBatch, RequestOptions } from '../analysis/requests.ts';
import { findTransfers, isUploadAcknowledged } from '../analysis/transfers.ts';
import type { Testbed } from '../collect/testbed.ts';
import type { Recording } from '../recording/recording.ts';
import type { Action } from './action.ts';
import { sendBatch, withExtraClientAddresses } from './requests.ts';

/** Limit per direction. Enough for four requests to each real server of a small service. */
const MAX_LARGE_REQUESTS = 16;
/** ECMP then misses a director with a probability below e^-8. */
const REQUESTS_PER_DIRECTOR = 8;

export interface LargeTransfer {
  readonly payloadBytes: number;
  readonly downloads: RequestBatch;
  readonly uploads: RequestBatch;
}

/** Returns how many requests to send in each direction, so that every real server and ECMP director gets some. */
function countLargeRequests(lab: Lab, service: VirtualService): number {
  const directorCount = findRoutingDomain(lab, service.name)?.members.length ?? 0;
  return Math.max(Math.min(4 * service.realServers.length, MAX_LARGE_REQUESTS), REQUESTS_PER_DIRECTOR * directorCount);
}

/** Downloads and uploads large payloads. curl can exit while an upload is still in its socket, so this waits for it. */
export function createTransferAction(
  id: string,
  service: VirtualService,
  payloadBytes: number,
  options: RequestOptions = {},
): Action<LargeTransfer> {
  const run = async (testbed: Testbed) => {
    const count = countLargeRequests(testbed.lab, service);
    const downloads = await sendBatch(testbed, service, { count, ...options, path: '/big' });
    const uploads = await sendBatch(testbed, service, { count, ...options, postBytes: payloadBytes });
    const isFinished = (recording: Recording) =>
      findTransfers(testbed.lab, uploads, recording.packets({ startUs: uploads.startUs })).every(
        (upload) => upload.request.status !== 200 || isUploadAcknowledged(upload, payloadBytes),
      );
    await testbed.waitUntil(isFinished, uploads.timeoutMs);
    return { payloadBytes, downloads, uploads };
  };
  return { name: `test ${id} in mode ${service.mode}`, run };
}

/** Like `createTransferAction`, but from many addresses if one would always get the same director or real server. */
export function createAllPathsTransferAction(
  id: string,
  service: VirtualService,
  payloadBytes: number,
): Action<LargeTransfer> {
  const createAction = (sources: readonly string[]) => createTransferAction(id, service, payloadBytes, { sources });
  const run = (testbed: Testbed) => {
    const clientCount = dependsOnClientAddress(testbed.lab, service) ? countLargeRequests(testbed.lab, service) : 0;
    return withExtraClientAddresses(testbed, service, clientCount, (sources) => createAction(sources).run(testbed));
  };
  return { ...createAction([]), run };
}
