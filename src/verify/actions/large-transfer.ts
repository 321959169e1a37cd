import type { Service } from '../../core/model/service.ts';
import type { RequestBatch, RequestOptions } from '../checks/requests.ts';
import { findTcpTransfers, isUploadAcknowledged } from '../checks/tcp-transfer.ts';
import type { Testbed } from '../collect/testbed.ts';
import type { Recording } from '../recording/recording.ts';
import type { Action } from './action.ts';
import { sendBatch } from './requests.ts';

/** Limit per direction. Enough for four requests to each real server of a small service. */
const MAX_LARGE_REQUESTS = 16;

export interface LargeTransfer {
  readonly payloadBytes: number;
  readonly downloads: RequestBatch;
  readonly uploads: RequestBatch;
}

/** Downloads and uploads large payloads. curl can exit while an upload is still in its socket, so this waits for it. */
export function createTransferAction(
  id: string,
  service: Service,
  payloadBytes: number,
  options: RequestOptions = {},
): Action<LargeTransfer> {
  const count = Math.min(4 * service.realServers.length, MAX_LARGE_REQUESTS);
  const run = async (testbed: Testbed) => {
    const downloads = await sendBatch(testbed, service, { count, ...options, path: '/big' });
    const uploads = await sendBatch(testbed, service, { count, ...options, postBytes: payloadBytes });
    const isFinished = (recording: Recording) =>
      findTcpTransfers(testbed.lab, uploads, recording.packets({ startUs: uploads.startUs })).every(
        (upload) => upload.request.status !== 200 || isUploadAcknowledged(upload, payloadBytes),
      );
    await testbed.waitUntil(isFinished, uploads.timeoutMs);
    return { payloadBytes, downloads, uploads };
  };
  return { name: `test ${id} in mode ${service.mode}`, run };
}
