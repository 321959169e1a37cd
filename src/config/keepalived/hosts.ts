const NODE_NAME = /^[a-z][a-z0-9-]{0,11}$/;

/**
 * Maps each host name that is not a valid node name to a replacement: its lower-case form if possible, otherwise lb1,
 * lb2 and so on.
 */
export function mapHostsToNodeNames(
  hosts: readonly string[],
  reservedNames: readonly string[],
): ReadonlyMap<string, string> {
  const taken = new Set([...reservedNames, ...hosts.filter((host) => NODE_NAME.test(host))]);
  const renames = new Map<string, string>();
  for (const host of hosts) {
    if (NODE_NAME.test(host)) continue;
    const lowerCase = host.toLowerCase();
    const name = NODE_NAME.test(lowerCase) && !taken.has(lowerCase) ? lowerCase : findFreeDirectorName(taken);
    taken.add(name);
    renames.set(host, name);
  }
  return renames;
}

/** Returns the first unused name of the form lbN, starting at N = `from`. */
export function findFreeDirectorName(taken: ReadonlySet<string>, from = 1): string {
  let number = from;
  while (taken.has(`lb${number}`)) number++;
  return `lb${number}`;
}
