/** A kernel module that a node requires. */
export interface KernelModule {
  readonly name: string;
  /** Other modules to load with it. */
  readonly companions?: readonly string[];
  readonly options?: string;
  /**
   * Commands that trigger automatic loading of the module. Only needed if the node uses something that exists only
   * after loading, such as a sysctl or a fallback device. Arguments must not contain spaces.
   */
  readonly autoloadCommands?: readonly string[];
}

export const BONDING: KernelModule = { name: 'bonding', options: 'max_bonds=0' };
export const VLAN: KernelModule = { name: '8021q' };
export const GRE: KernelModule = {
  name: 'ip_gre',
  autoloadCommands: ['ip link add probe0 type gre remote 127.0.0.2', 'ip link del probe0'],
};
/** DPDK uses it to create the KNI device. */
export const VHOST_NET: KernelModule = { name: 'vhost_net', companions: ['tun'] };
export const MACVLAN: KernelModule = { name: 'macvlan' };
export const IPVLAN: KernelModule = { name: 'ipvlan' };
export const IP6_GRE: KernelModule = {
  name: 'ip6_gre',
  autoloadCommands: ['ip link add probe0 type ip6gre remote ::2', 'ip link del probe0'],
};
/** Foo-over-UDP: receives UDP-encapsulated packets. */
export const FOU: KernelModule = { name: 'fou' };
export const FOU6: KernelModule = { name: 'fou6' };
export const IPIP: KernelModule = {
  name: 'ipip',
  autoloadCommands: ['ip link add probe0 type ipip remote 127.0.0.2', 'ip link del probe0'],
};
export const IP6_TUNNEL: KernelModule = {
  name: 'ip6_tunnel',
  autoloadCommands: ['ip link add probe0 type ip6tnl remote ::2', 'ip link del probe0'],
};
