import type { Lab } from '../../../core/model/lab.ts';
import { getRealServerName } from '../../../core/model/lookup.ts';
import { getRoundLength, getSchedulableServers, MAX_HELD_CONNECTIONS } from '../../../core/model/scheduling.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { getServiceApp } from '../../../nodes/apps/index.ts';
import { parseFault } from '../../../nodes/faults/parse.ts';
import { createHealAction, createInjectAction } from '../../actions/faults.ts';
import { createBatchAction } from '../../actions/requests.ts';
import { describeResponses, getRespondingServers } from '../../analysis/requests.ts';
import { getWeightHistory } from '../../analysis/tables.ts';
import type { Recording } from '../../recording/recording.ts';
import { type Evaluation, passIf, type Stage } from '../check.ts';

/** How long `--dest-check default` keeps a server out after its first failure (DEST_INHIBIT_DURATION_MIN in DPVS). */
const INHIBIT_MS = 5000;
const CYCLES = 3;

/**
 * Plans the checks of passive health checking: one real server stops listening and starts again. The scheduler must be
 * one that keeps trying every server.
 */
export function planPassiveHealthChecks(lab: Lab, service: VirtualService): readonly Stage[] {
  const [server, ...others] = getSchedulableServers(service);
  const count = CYCLES * (service.scheduler === 'rr' ? others.length + 1 : getRoundLength(service));
  const triesEveryServer = ['rr', 'wrr', 'wlc'].includes(service.scheduler) && !service.persistence;
  if (!service.passiveHealth || !server || !triesEveryServer || count > MAX_HELD_CONNECTIONS) return [];
  const fault = parseFault(`stop:${server.node}/${getServiceApp(service).program}`, lab);
  if (!fault.ok || others.every((r) => r.node === server.node)) return [];
  const name = getRealServerName(server);
  const inject = createInjectAction(fault.value);
  const whileStopped = createBatchAction(`send requests without ${name}`, service, { count });
  const afterStart = {
    ...createBatchAction(`send requests until ${name} responds`, service, { count }),
    repeatMs: 500,
  };
  // Each worker reports its own failure, and servers that share the node fail too.
  const maxFailures =
    Math.max(...lab.nodes.map((n) => n.workers ?? 1)) *
    service.realServers.filter((r) => r.node === server.node).length;
  const evaluateRemoval = (recording: Recording): Evaluation => {
    const { requests, directors, startUs } = recording.result(whileStopped).value;
    const failures = count - getRespondingServers(requests).length;
    const isInhibited = directors.some((director) =>
      getWeightHistory(recording, service, server, director, startUs).some(({ weight }) => weight === 0),
    );
    return {
      verdict: passIf(failures <= maxFailures && isInhibited),
      actual: `${describeResponses(requests, 'requests')}; ${name} ${isInhibited ? 'got weight 0' : 'kept its weight'}`,
    };
  };
  const evaluateReturn = (recording: Recording): Evaluation => {
    const { requests } = recording.result(afterStart).value;
    const servers = getRespondingServers(requests);
    return {
      verdict: passIf(servers.length === count && servers.includes(name)),
      actual: describeResponses(requests, 'requests'),
    };
  };
  const subject = service.name;
  const removal = `when ${name} stops listening, at most ${maxFailures} of ${count} requests fail and it gets weight 0`;
  const restoration = `${name} gets requests again after it has started`;
  return [
    {
      actions: [inject, whileStopped],
      checks: [{ id: 'passive.down', subject, expected: removal, waitMs: INHIBIT_MS / 2, evaluate: evaluateRemoval }],
    },
    { actions: [createHealAction(fault.value)] },
    {
      actions: [afterStart],
      // A server that is still down when it is tried again stays out for twice as long.
      checks: [{ id: 'passive.up', subject, expected: restoration, waitMs: 4 * INHIBIT_MS, evaluate: evaluateReturn }],
    },
  ];
}
