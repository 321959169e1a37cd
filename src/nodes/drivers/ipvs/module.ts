import type { KernelModule } from '../../base/modules.ts';

/** The kernel module of IPVS. */
export const IP_VS: KernelModule = { name: 'ip_vs', autoloadCommands: ['ipvsadm -Ln'] };

/** The traffic control modules for Full-NAT and SNAT. They take longer to load than IPVS itself. */
export const TC_NAT_MODULE: KernelModule = { name: 'act_ct', companions: ['cls_flower', 'sch_ingress'] };
