// The last steps of the default scenario. Only a blank node can differ after a reboot: the lab sets up any other again.

import { getPreferredMasters, isVipManaged, listServices } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { RebootStep } from '../../core/model/step.ts';
import { findMachineSupport } from '../../programs/drivers/index.ts';
import { hasFixedMaster } from './expectations.ts';
import type { ScenarioContext } from './parts.ts';

function listStickyAddresses({ lab }: ScenarioContext): readonly string[] {
  const instances = lab.vrrp.filter((vrrp) => vrrp.members.length > 1 && !hasFixedMaster(vrrp));
  const services = listServices(lab).filter(
    (service) => (service.unknownTimers?.balancers.length ?? 0) > 1 && !isVipManaged(lab, service),
  );
  return [
    ...instances.flatMap(({ addresses }) => addresses.map(({ address }) => address)),
    ...services.map(({ vip }) => vip),
  ];
}

/** Reboots a director and a server. One with a service that is not enabled comes first, and then a master. */
export function listRebootSteps(context: ScenarioContext): readonly RebootStep[] {
  const { lab, machines, file, servers } = context;
  if (listServices(lab).length + lab.vrrp.length === 0) return [];
  const masters = lab.vrrp.flatMap(getPreferredMasters).map(({ node }) => node);
  const rank = (name: string) => {
    const units = machines.find(({ node }) => node === name)?.units ?? [];
    if (units.some(({ isRunning, isEnabled }) => isRunning && !isEnabled)) return 0;
    return masters.includes(name) ? 1 : 2;
  };
  const createStep = (hazard: RebootStep['hazard'], matches: (node: LabNode) => boolean): readonly RebootStep[] => {
    const candidates = lab.nodes.filter(
      (node) => machines.some((machine) => machine.node === node.name) && matches(node),
    );
    if (candidates.length === 0) return [];
    const nodes = candidates.map(({ name }) => name).sort((a, b) => rank(a) - rank(b));
    const isAccepted = file.accept?.includes(hazard) === true;
    return [{ kind: 'reboot', hazard, nodes, stickyAddresses: listStickyAddresses(context), isAccepted }];
  };
  const isServer = ({ name, kind }: LabNode) =>
    kind === 'realserver' || (kind === 'host' && servers.some(({ node }) => node === name));
  if (machines.length > 0 && lab.nodes.some(findMachineSupport))
    context.notes.warn(undefined, 'the reboot of a DPVS director: not all that is typed into DPVS can be restored');
  return [
    ...createStep('rebooted director', (node) => node.kind === 'director' && !findMachineSupport(node)),
    ...createStep('rebooted server', isServer),
  ];
}
