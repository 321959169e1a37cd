// The entry point of a thread that tests one part of a scenario. See `runInWorker`.

import { parentPort, workerData } from 'node:worker_threads';
import { Failure, INTERRUPTED } from '../../core/errors/failure.ts';
import { createSharedController } from '../../core/util/abort.ts';
import { createDockerEngine } from '../../runtime/engine/docker.ts';
import type { WorkerMessage } from './run-parts.ts';
import { type PartOutcome, testPart } from './test-lab.ts';

const send = (message: WorkerMessage<PartOutcome>) => parentPort?.postMessage(message);
const controller = createSharedController();
parentPort?.once('message', () => controller.abort(INTERRUPTED));

const engine = createDockerEngine(controller.signal);
const outcome = await testPart(engine, workerData, (event) => send({ event }), controller.signal);
engine.close();
const { failure } = outcome;
if (failure instanceof Failure)
  send({ outcome, failure: [failure.kind, failure.reason, failure.message, failure.hint] });
else send({ outcome });
