// One service never stops the test of the rest. If it fails before any fault, the faults are tested without it.

import type { CheckResult, Diagnosis } from '../../core/events.ts';
import type { CheckId } from '../../core/model/checks.ts';
import type { Lab } from '../../core/model/lab.ts';
import { listServices } from '../../core/model/lookup.ts';
import { isAlikeService } from '../../core/model/service-classes.ts';
import { listGroupUsers } from '../steps/omitted-services.ts';

/** If one of these has not passed, a fault would only show the same problem again. */
const REDUNDANCY_CHECKS: readonly CheckId[] = ['vrrp.master', 'vrrp.standby', 'bgp.nexthops', 'ospf.nexthops'];
/** The checks whose failure keeps a service from being tested. */
const SERVICE_CHECKS: readonly CheckId[] = ['service.responds', 'health.result'];

/** Lists the names of the services that have been checked, and have never responded. */
export function listFailingServices(lab: Lab, results: readonly CheckResult[]): readonly string[] {
  const responses = results.filter(({ id }) => id === 'service.responds');
  const firstCombined = responses.find(({ unpassedServices }) => unpassedServices);
  return listServices(lab).flatMap(({ name }) => {
    if (isAlikeService(lab, name)) return firstCombined?.unpassedServices?.includes(name) ? name : [];
    const own = responses.filter(({ subject }) => subject === name);
    return own.length > 0 && own.every(({ verdict }) => verdict !== 'passed') ? name : [];
  });
}

/** The runs of `--since` are compared step by step, and a written scenario means every service that it has. */
function hasDefaultTestOfFiles({ hasDerivedScenario, sourceMap, change, nodes }: Lab): boolean {
  return hasDerivedScenario === true && sourceMap !== undefined && !change && !nodes.some(({ isBlank }) => isBlank);
}

/** Returns the names of the services that the next fault leaves out. Without any, a failing service blocks that fault. */
export function selectOmittedServices(
  lab: Lab,
  results: readonly CheckResult[],
  diagnoses: readonly Diagnosis[],
): readonly string[] {
  if (!hasDefaultTestOfFiles(lab)) return [];
  const failing = listFailingServices(lab, results);
  const broken = results.filter(
    ({ id, verdict }) => REDUNDANCY_CHECKS.includes(id) && ['failed', 'inconclusive', 'blocked'].includes(verdict),
  );
  if (failing.length < listServices(lab).length) {
    // A routing domain has one check for all its VIPs, so a VIP that is not announced explains the failure of that check.
    const isNeeded = ({ id, subject }: CheckResult) => {
      const works = listGroupUsers(lab, subject).map((name) => !failing.includes(name));
      return id.startsWith('vrrp.') ? works.includes(true) : !works.includes(false);
    };
    return broken.some(isNeeded) ? [] : failing;
  }
  if (broken.length > 0) return [];
  // The user corrects such an error and runs the test again, so a takeover without requests would only delay the answer.
  const hasFailed = results.some(({ id, verdict }) => SERVICE_CHECKS.includes(id) && verdict === 'failed');
  const isMistake = hasFailed && diagnoses.some(({ cause }) => cause !== 'unknown');
  return isMistake ? [] : failing;
}
