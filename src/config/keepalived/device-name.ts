/** Converts an alias such as eth0:1 to its device name. */
export function stripDeviceAlias(name: string): string {
  return name.replace(/:.*$/, '');
}

/** The fallback device of the ipip module. Tutorials for TUN mode often put the director's VIP on it. */
export const TUNNEL_DEVICE = 'tunl0';
