/** A kernel module that a node requires. */
export interface Module {
  readonly name: string;
  /** Other modules to load with it. */
  readonly also?: readonly string[];
  readonly options?: string;
  /**
   * Commands that trigger automatic loading of the module. Only needed if the node uses something that exists only
   * after loading, such as a sysctl or a fallback device. Arguments must not contain spaces.
   */
  readonly ask?: readonly string[];
}

export const BONDING: Module = { name: 'bonding', options: 'max_bonds=0' };
export const VLAN: Module = { name: '8021q' };
export const GRE: Module = { name: 'ip_gre' };
/** DPDK uses it to create the KNI device. */
export const VHOST_NET: Module = { name: 'vhost_net', also: ['tun'] };
export const MACVLAN: Module = { name: 'macvlan' };
export const IPVLAN: Module = { name: 'ipvlan' };
export const IP6_GRE: Module = { name: 'ip6_gre' };
/** Foo-over-UDP: receives UDP-encapsulated packets. */
export const FOU: Module = { name: 'fou' };
export const FOU6: Module = { name: 'fou6' };
export const IPIP: Module = {
  name: 'ipip',
  ask: ['ip link add probe0 type ipip remote 127.0.0.2', 'ip link del probe0'],
};
export const IP6_TUNNEL: Module = {
  name: 'ip6_tunnel',
  ask: ['ip link add probe0 type ip6tnl remote ::2', 'ip link del probe0'],
};
