import { kernels } from './index.ts';

const DEFAULT_INTERFACE_NAME = /^eth\d+$/;
/** Names taken in every network namespace: loopback, the fallback tunnel devices, and bonding's control file. */
const KERNEL_DEVICE_NAMES = [
  'lo',
  'tunl0',
  'gre0',
  'gretap0',
  'erspan0',
  'sit0',
  'ip6tnl0',
  'ip6gre0',
  'ip_vti0',
  'ip6_vti0',
  'bonding_masters',
];
/** In names of sysctls, these mean all interfaces, and future ones. */
const SYSCTL_WILDCARDS = ['all', 'default'];
const RESERVED_MESSAGE = 'reserved for devices that lvslab creates';

/** Returns why a device or bridge in a lab file cannot have this name; undefined if the name is free. */
export function getDeviceNameConflict(name: string): string | undefined {
  return DEFAULT_INTERFACE_NAME.test(name) ? RESERVED_MESSAGE : getInterfaceNameConflict(name);
}

/** Returns why an interface cannot have this name, or undefined if it can. */
export function getInterfaceNameConflict(name: string): string | undefined {
  if (Object.values(kernels).some((k) => k.devices?.test(name))) return RESERVED_MESSAGE;
  if (KERNEL_DEVICE_NAMES.includes(name)) return 'the kernel already has a device with this name';
  return SYSCTL_WILDCARDS.includes(name) ? 'in sysctls, this name refers to all devices' : undefined;
}

/** Returns whether sysctls for this name exist before the lab creates any device. */
export function isBuiltInDeviceName(name: string): boolean {
  return KERNEL_DEVICE_NAMES.includes(name) || SYSCTL_WILDCARDS.includes(name);
}
