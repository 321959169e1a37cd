/** Returns the name, in the fabric, of the port for a node's interface: `rs1.0` for eth0 of rs1. */
export function getFabricPortName(node: string, index: number): string {
  return `${node}.${index}`;
}
