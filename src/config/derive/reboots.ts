// The last steps of the default scenario. Only a blank node can differ after a reboot: the lab sets up any other again.

import { getNode, listServices } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { RebootStep } from '../../core/model/step.ts';
import type { ScenarioContext } from './parts.ts';

/** Lists a step for the directors, one for the servers and one for the switches, as far as they are blank. */
export function listRebootSteps({ lab, machines, file, servers }: ScenarioContext): readonly RebootStep[] {
  if (listServices(lab).length + lab.vrrp.length === 0) return [];
  const createStep = (hazard: RebootStep['hazard'], matches: (node: LabNode) => boolean): readonly RebootStep[] => {
    const nodes = machines.map(({ node }) => node).filter((name) => matches(getNode(lab, name)));
    const isAccepted = file.accept?.includes(hazard) === true;
    return nodes.length > 0 ? [{ kind: 'reboot', hazard, nodes, isAccepted }] : [];
  };
  const isServer = ({ name, kind }: LabNode) =>
    kind === 'realserver' || (kind === 'host' && servers.some(({ node }) => node === name));
  return [
    ...createStep('rebooted director', ({ kind }) => kind === 'director'),
    ...createStep('rebooted server', isServer),
    ...createStep('rebooted switch', ({ kind }) => kind === 'switch'),
  ];
}
