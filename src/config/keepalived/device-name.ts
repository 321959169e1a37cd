/** Converts an alias such as eth0:1 to its device name. */
export function stripDeviceAlias(name: string): string {
  return name.replace(/:.*$/, '');
}
