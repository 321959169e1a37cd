/** Parses a real server key: `rs1`, or `rs1:8002` if the service has several real servers on one node. */
export function parseRealServerKey(key: string): { readonly node: string; readonly port: number | undefined } {
  const [node = '', port] = key.split(':');
  return { node, port: port === undefined ? undefined : Number(port) };
}

/** Returns whether any real server key refers to the node. */
export function includesRealServerNode(realServers: Readonly<Record<string, unknown>>, node: string): boolean {
  return Object.keys(realServers).some((key) => parseRealServerKey(key).node === node);
}
