// The routes and rules that Red Hat's ifup adds to an interface (ifup-routes in network-scripts).

import { formatSubnet, toNetwork } from '../../core/net/cidr.ts';
import { quoteArgument } from '../../core/util/shell.ts';
import { findHostFile, type HostFile, type HostFolder, listLines, listValues } from './folder.ts';
import { type HostInterface, parseAssignment } from './network.ts';
import type { BootStep } from './unit.ts';

/** By the start of a file's name, in the order in which ifup reads them. */
const COMMANDS = {
  route: 'ip route replace',
  route6: 'ip -6 route replace',
  rule: 'ip rule add',
  rule6: 'ip -6 rule add',
} as const;

/** Returns the arguments of ip(8) for each entry. A file has either those, or ADDRESSn, NETMASKn and GATEWAYn. */
function listEntries({ text }: HostFile, dev: string): readonly string[] {
  const numbers = [...text.matchAll(/^\s*ADDRESS(\d+)=/gm)].map(([, number]) => number);
  if (numbers.length === 0) return listLines(text);
  return numbers.flatMap((number) => {
    const read = (key: string) => listValues(text, `${key}${number}`).at(-1);
    const gateway = read('GATEWAY');
    const subnets = parseAssignment(read('ADDRESS') ?? '', read('NETMASK'));
    return subnets.map((subnet) => `${formatSubnet(toNetwork(subnet))}${gateway ? ` via ${gateway}` : ''} dev ${dev}`);
  });
}

/** Lists a command for each line of the files `route-NAME` and `rule-NAME`. One that fails does not stop the others. */
export function listRouteFileCommands(
  folder: HostFolder,
  interfaces: readonly HostInterface[],
): readonly { readonly file: HostFile; readonly steps: readonly BootStep[] }[] {
  const configured = interfaces.filter(({ file }) => file.target.includes('/ifcfg-'));
  return configured.flatMap(({ file: { target }, dev }) =>
    Object.entries(COMMANDS).flatMap(([prefix, command]) => {
      const file = findHostFile(folder, target.replace('/ifcfg-', `/${prefix}-`));
      if (!file) return [];
      return listEntries(file, dev).map((entry) => {
        const words = entry.replace(/^0\.0\.0\.0\/0/, 'default').split(/\s+/);
        const script = [command, ...words.map(quoteArgument)].join(' ');
        return { file, steps: [{ label: `${command} ${entry}`, script }] };
      });
    }),
  );
}
