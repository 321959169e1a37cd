import type { DataPlaneProgram } from '../program.ts';
import { readConfigLog } from './conf.ts';

/** The top-level blocks that keepalived.conf does not have too (conf/dpvs.conf.items of DPVS 1.10.2). */
const OWN_BLOCK = /^[ \t]*((netif|worker|timer|neigh|ipset|ipv4|ipv6|ctrl|ipvs)_defs|sa_pool)\s*(\{|$)/m;
/** Both have `global_defs`, with different keywords. */
const OWN_GLOBAL_SETTING =
  /^[ \t]*global_defs\s*\{[^{}]*^[ \t]*(<init>\s*)?(log_(level|file|async_mode)|kni|pdump|lldp)\s/m;
const KEEPALIVED_BLOCK = /^[ \t]*(vrrp_instance|virtual_server)\s/m;

export const dpvs: DataPlaneProgram = {
  name: 'dpvs_conf',
  title: 'DPVS',
  role: 'data plane',
  fileName: 'dpvs.conf',
  recognizes: (text) => (OWN_BLOCK.test(text) || OWN_GLOBAL_SETTING.test(text)) && !KEEPALIVED_BLOCK.test(text),
  // A director is up only after DPVS has read its configuration.
  configLog: { timeoutMs: 0, read: readConfigLog },
};
