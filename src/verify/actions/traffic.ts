import type { SnatProtocol } from '../../core/model/keywords.ts';
import { getAddressFamily, getNode, getNodeAddresses, requireDefined } from '../../core/model/lookup.ts';
import type { Service } from '../../core/model/service.ts';
import { getDirectorSnatRules, listSnatSources, type SnatRule } from '../../core/model/snat.ts';
import { LOAD_DISCLAIMER, type Load } from '../../core/model/step.ts';
import { isInNetwork } from '../../core/net/cidr.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import { shellCommand } from '../../core/util/shell.ts';
import { buildLoadCommand } from '../../nodes/apps/load.ts';
import { getMaster } from '../analysis/directors.ts';
import { parseRequests, type RequestResult } from '../analysis/requests.ts';
import type { Testbed } from '../collect/testbed.ts';
import { LOAD_BATCH_SCHEMA } from '../recording/entries.ts';
import type { Action } from './action.ts';
import { waitForOutsideListening, waitForSoleMaster } from './readiness.ts';

const COLLECTOR = 'load';
/** How long wrk may take to report its first request. */
const START_TIMEOUT_MS = 3000;

/** Starts wrk on a client, and records its requests. */
export function createLoadStartAction(service: Service, client: string, load: Load): Action {
  const run = async (testbed: Testbed) => {
    if (testbed.recording.entries('load').length === 0) testbed.emit({ type: 'note', text: `  ${LOAD_DISCLAIMER}` });
    let hasReported = false;
    await testbed.startCollector(COLLECTOR, client, buildLoadCommand(service, load), (line) => {
      const batch = parseJsonWithSchema(LOAD_BATCH_SCHEMA, line);
      const [startUs, latencyUs = 0] = batch?.requests.at(-1) ?? [];
      if (!batch || startUs === undefined) return;
      testbed.record({ kind: 'load', timeUs: startUs + latencyUs, ...batch });
      hasReported = true;
    });
    await testbed.waitForCollector(() => hasReported, START_TIMEOUT_MS);
  };
  return { name: 'start the load', run };
}

/** Stops wrk. The result is whether it was still running. */
export function createLoadStopAction(client: string): Action<boolean> {
  const run = async (testbed: Testbed) => {
    const wasRunning = testbed.recording.isCollecting(COLLECTOR, client);
    await testbed.stopCollector(COLLECTOR, client);
    return wasRunning;
  };
  return { name: 'stop the load', run };
}

const MIN_SNAT_REQUESTS = 5;
export const SNAT_TIMEOUT_MS = 1000;

/** Returns the number of requests in each protocol. With round robin, each address gets one. */
export function countSnatRequests(rule: SnatRule): number {
  return Math.max(MIN_SNAT_REQUESTS, listSnatSources(rule).length);
}

/** Pings one at a time: with a higher count, ping waits only two round trips for the last reply. */
const PING_SCRIPT = `for i in $(seq $3); do ping -c 1 -W ${SNAT_TIMEOUT_MS / 1000} -I $1 $2; done || true`;

/** Waits until the rule can be used, and returns its active director: the master, if VRRP manages its address. */
export function createSnatReadyAction(rule: SnatRule): Action<string> {
  const run = async (testbed: Testbed) => {
    const vrrp = rule.backups && testbed.lab.vrrp.find((v) => v.addresses.some((a) => a.address === rule.to));
    await waitForOutsideListening(testbed, rule);
    if (!vrrp) return rule.director;
    await waitForSoleMaster(testbed, vrrp);
    return (getDirectorSnatRules([rule], getMaster(testbed.recording, vrrp).name)[0] ?? rule).director;
  };
  return { name: 'wait for the SNAT director', run };
}

/** Sends requests from the inside host to the outside host in every protocol of the rule. */
export function createSnatTrafficAction(rule: SnatRule) {
  const run = async (testbed: Testbed) => {
    const findAddress = (node: string, network: string | undefined) => {
      const isUsable = (a: string) =>
        network ? isInNetwork(a, network) : getAddressFamily(a) === getAddressFamily(rule.to);
      return requireDefined(getNodeAddresses(getNode(testbed.lab, node)).find(isUsable), `address of ${node}`);
    };
    const count = String(countSnatRequests(rule));
    const source = findAddress(rule.inside, rule.from);
    const destination = findAddress(rule.outside, rule.destination);
    const startUs = await testbed.sync();
    const requests: RequestResult[] = [];
    const responses: Partial<Record<SnatProtocol, number>> = {};
    for (const protocol of rule.protocols) {
      if (protocol === 'icmp') {
        const output = await testbed.run(rule.inside, shellCommand(PING_SCRIPT, source, destination, count));
        responses.icmp = output.match(/\b1 received/g)?.length ?? 0;
        continue;
      }
      const options = [...(protocol === 'udp' ? ['-u'] : []), '-s', source, '-n', count];
      const command = ['request', ...options, destination, String(rule.ports[protocol])];
      const results = parseRequests(await testbed.run(rule.inside, command));
      responses[protocol] = results.filter((r) => r.ok).length;
      requests.push(...results);
    }
    return { startUs, endUs: await testbed.sync(), source, destination, requests, responses };
  };
  return { name: 'send outbound traffic', run };
}
