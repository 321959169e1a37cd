import { LOAD_DISCLAIMER, type Load } from '../../core/model/load.ts';
import type { Service } from '../../core/model/service.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import { buildLoadCommand } from '../../nodes/apps/load.ts';
import { LOAD_BATCH_SCHEMA } from '../recording/load-batch.ts';
import type { Action } from './action.ts';

const COLLECTOR = 'load';
/** How long wrk may take to report its first request. */
const START_TIMEOUT_MS = 3000;

/** Starts wrk on a client, and records its requests. */
export function createLoadStartAction(service: Service, client: string, load: Load): Action {
  return {
    name: 'start the load',
    run: async (testbed) => {
      testbed.emit({ type: 'note', text: `  ${LOAD_DISCLAIMER}` });
      let hasReported = false;
      await testbed.startCollector(COLLECTOR, client, buildLoadCommand(service, load), (line) => {
        const batch = parseJsonWithSchema(LOAD_BATCH_SCHEMA, line);
        const [startUs, latencyUs = 0] = batch?.requests.at(-1) ?? [];
        if (!batch || startUs === undefined) return;
        testbed.record({ kind: 'load', timeUs: startUs + latencyUs, ...batch });
        hasReported = true;
      });
      await testbed.waitForCollector(() => hasReported, START_TIMEOUT_MS);
    },
  };
}

/** Stops wrk. The result is whether it was still running. */
export function createLoadStopAction(client: string): Action<boolean> {
  return {
    name: 'stop the load',
    run: async (testbed) => {
      const wasRunning = testbed.recording.isCollecting(COLLECTOR, client);
      await testbed.stopCollector(COLLECTOR, client);
      return wasRunning;
    },
  };
}
