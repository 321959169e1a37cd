import { getNode, hasAddress } from '../../../core/model/lookup.ts';
import { isVipUnmanaged } from '../../keepalived/unmanaged-vip.ts';
import type { LintRule } from '../rule.ts';

export const vipUnmanagedRule: LintRule = {
  id: 'vip-unmanaged',
  title: 'a service on an address that no VRRP instance manages',
  reason:
    'A virtual_server only fills the IPVS table. Unless the director also has its address, nothing replies to ARP for it, and it does not move in a failover (keepalived.conf(5), virtual_ipaddress).',
  fix: 'Add the address to the virtual_ipaddress block of an instance, or move the service to one of its addresses.',
  find: ({ lab, configs }) =>
    [...configs].flatMap(([node, config]) =>
      config.services
        .filter((service) => isVipUnmanaged(config, service) && !hasAddress(getNode(lab, node), service.vip.text))
        .map(({ vip, location }) => ({
          location: { configLine: location },
          message: `no instance of ${node} manages ${vip.text}, the address of this service`,
        })),
    ),
};
