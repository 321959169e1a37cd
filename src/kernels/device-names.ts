import { kernels } from './index.ts';

const CARD = /^eth\d+$/;
/** Names taken in every network namespace: loopback, the fallback tunnel devices, and bonding's control file. */
const OF_KERNEL = [
  ...['lo', 'tunl0', 'gre0', 'gretap0', 'erspan0', 'sit0', 'ip6tnl0', 'ip6gre0', 'ip_vti0', 'ip6_vti0'],
  'bonding_masters',
];
/** In names of sysctls, these mean all interfaces, and future ones. */
const OF_SYSCTLS = ['all', 'default'];
const OWN = 'reserved for devices that lvslab creates';

/** Returns why a device or bridge in a lab file cannot have this name; undefined if the name is free. */
export function takenName(name: string): string | undefined {
  return CARD.test(name) ? OWN : takenCardName(name);
}

/** Returns why an interface cannot have this name, or undefined if it can. */
export function takenCardName(name: string): string | undefined {
  if (Object.values(kernels).some((k) => k.devices?.test(name))) return OWN;
  if (OF_KERNEL.includes(name)) return 'the kernel already has a device with this name';
  return OF_SYSCTLS.includes(name) ? 'in sysctls, this name refers to all devices' : undefined;
}

/** Returns whether sysctls for this name exist before the lab creates any device. */
export function alwaysThere(name: string): boolean {
  return OF_KERNEL.includes(name) || OF_SYSCTLS.includes(name);
}
