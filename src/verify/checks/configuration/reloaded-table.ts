// The checks of a step come from the files that the lab started with. A reload must not pass for what only its own files have.

import type { Versions } from '../../../core/model/change.ts';
import { getNode, hasAddress } from '../../../core/model/lookup.ts';
import { formatFirstItems } from '../../../core/text/format.ts';
import { type ConfiguredService, type ConfiguredTable, findByKey } from '../../../programs/drivers/configured-table.ts';
import { formatTableEntryKey } from '../../../programs/drivers/table-entry.ts';
import { createInjectAction } from '../../actions/faults.ts';
import type { Phase } from '../../prediction/phases.ts';
import type { Recording } from '../../recording/recording.ts';
import type { Evaluation } from '../check.ts';
import { describeIdleBackup } from './proxy-reload.ts';

/** Is inconclusive if a reload of keepalived changes something that its step does not exercise. */
export function evaluateReloadedTable(
  recording: Recording,
  phase: Phase,
  tables: Versions<ConfiguredTable>,
): Evaluation {
  // With `@host`, one file configures each director differently, so a reload of the master proves nothing about this one.
  const idleBackup = describeIdleBackup(phase, [phase.fault.node]);
  if (idleBackup) return { verdict: 'inconclusive', actual: idleBackup };

  const gaps = tables.new.services.flatMap((service) => {
    const key = formatTableEntryKey(service);
    if (phase.lab.untestedServices?.includes(key)) return [];
    const oldService = findByKey(tables.old, key);
    if (oldService) return listServerGaps(phase, { old: oldService, new: service });
    if (hasResponded(recording, phase, service)) return [];
    return `the new service ${key} has sent no response, or a server error (request it in \`during\`)`;
  });
  if (gaps.length === 0) return { verdict: 'passed', actual: 'applied' };
  return { verdict: 'inconclusive', actual: `${formatFirstItems(gaps, 3)}; \`lab test --since\` tests any change` };
}

function hasResponded(recording: Recording, { fault }: Phase, { protocol, address, port }: ConfiguredService): boolean {
  const { startUs } = recording.result(createInjectAction(fault));
  const responses = recording
    .packets({ startUs })
    .filter((packet) => packet.kind === 'tcp' || packet.kind === 'udp')
    .filter(({ kind, src, srcPort }) => kind === protocol && src === address && [0, srcPort].includes(port))
    .filter(({ payload }) => payload.length > 0);
  const hasError = responses.some(({ payload }) => /^HTTP\/1\.[01] 5/.test(payload.toString('latin1')));
  return responses.length > 0 && !hasError;
}

function listServerGaps({ lab, step, fault }: Phase, services: Versions<ConfiguredService>): readonly string[] {
  const laterFaults = step.faults.slice(step.faults.indexOf(fault) + 1);
  return services.new.realServers.flatMap(({ address, probeDigest }) => {
    const name = `${address} in ${formatTableEntryKey(services.new)}`;
    const oldServers = services.old.realServers.filter((server) => server.address === address);
    if (oldServers.length === 0) return `no check covers the new real server ${name}`;
    const isUnchanged = oldServers.some((server) => server.probeDigest === probeDigest);
    const failsLater = laterFaults.some(({ node }) => hasAddress(getNode(lab, node), address));
    if (isUnchanged || failsLater) return [];
    return `the health check of ${name} has changed (add a fault of that server after the reload in \`inject\`)`;
  });
}
