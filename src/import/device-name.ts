/** Returns a device's name without the number of an alias. */
export function plainDevice(name: string): string {
  return name.replace(/:.*$/, '');
}
