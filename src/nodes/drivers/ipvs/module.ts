import type { Lab } from '../../../core/model/lab.ts';
import type { LabNode } from '../../../core/model/node.ts';
import { listStepFaults } from '../../../core/model/step.ts';
import type { KernelModule } from '../../base/node-config.ts';
import { readFileText } from '../../base/node-config.ts';

/** The kernel module of IPVS. */
export const IP_VS: KernelModule = { name: 'ip_vs', autoloadCommands: ['ipvsadm -Ln'] };

/** The traffic control modules for Full-NAT and SNAT. They take longer to load than IPVS itself. */
export const TC_NAT_MODULE: KernelModule = { name: 'act_ct', companions: ['cls_flower', 'sch_ingress'] };

/**
 * Returns whether a director needs IPVS. One that only runs VRRP can do without a guest kernel, in which a tracked
 * script starts so slowly that it times out on a busy machine.
 */
export function usesIpvs(lab: Lab, node: LabNode): boolean {
  if (lab.services.length > 0 || lab.vrrp.some(({ syncDaemon }) => syncDaemon)) return true;
  const reloaded = lab.scenario.flatMap(listStepFaults).flatMap(({ configFile }) => configFile ?? []);
  return [node.keepalived, node.setup, ...Object.values(node.files), ...reloaded].some((file) =>
    /\b(?:virtual_server|lvs_|ipvsadm)/.test(readFileText(file)),
  );
}
