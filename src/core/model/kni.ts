/** DPVS names the kernel device (KNI) of a port after the port, unless dpvs.conf sets `kni_name`. */
const KNI_SUFFIX = '.kni';

/** Returns the default kernel name of a port's KNI device. */
export function formatKniName(port: string): string {
  return `${port}${KNI_SUFFIX}`;
}

/** Returns the port of a KNI device with the default name, or undefined for any other name. */
export function parseKniName(device: string): string | undefined {
  return device.endsWith(KNI_SUFFIX) ? device.slice(0, -KNI_SUFFIX.length) : undefined;
}
