import { formatKniName } from '../../core/model/kni.ts';
import { type Address, parseAddress, parseSubnet } from '../../core/net/cidr.ts';
import type { ConfiguredAddress } from '../keepalived/config-model.ts';
import { toPortAddress } from '../keepalived/read-dpvs.ts';
import type { ConfigLocation } from '../keepalived/source-location.ts';

/** What the dpip commands of a script set up. */
export interface DpipSetup {
  readonly addresses: ConfiguredAddress[];
  /** Directly connected networks. */
  readonly networks: ConfiguredAddress[];
  readonly gateways: Address[];
  /** The entries of each ipset. */
  readonly ipsets: Map<string, string[]>;
}

/** Returns the words after `dpip`, without flags, or undefined for another command. */
export function parseDpipCommand(command: string): readonly string[] | undefined {
  const [program = '', ...words] = command.replaceAll(/["']/g, '').split(/\s+/);
  return /(^|\/)dpip$/.test(program) ? words.filter((word) => !word.startsWith('-')) : undefined;
}

export function readDpipCommands(
  commands: readonly { readonly text: string; readonly location: ConfigLocation }[],
): DpipSetup {
  const setup: DpipSetup = { addresses: [], networks: [], gateways: [], ipsets: new Map() };
  for (const { text, location } of commands) {
    const [object, action, target = '', ...words] = parseDpipCommand(text) ?? [];
    if (action !== 'add') continue;
    const getValue = (keyword: string) => words.find((_, i) => words[i - 1] === keyword) ?? '';
    const subnet = parseSubnet(target);
    const address = subnet?.address ?? parseAddress(target);
    const gateway = parseAddress(getValue('via'));
    const onPort = (value: Address, prefix?: number) =>
      toPortAddress(value, formatKniName(getValue('dev')), location, prefix);
    if (object === 'ipset')
      setup.ipsets.set(target, [
        ...(setup.ipsets.get(target) ?? []),
        words.includes('nomatch') ? words.join(' ') : (words[0] ?? ''),
      ]);
    else if (object === 'addr' && address) setup.addresses.push(onPort(address, subnet?.prefix));
    else if (object === 'route' && gateway) {
      setup.gateways.push(gateway);
      setup.networks.push(onPort(gateway));
    } else if (object === 'route' && address) setup.networks.push(onPort(address, subnet?.prefix));
  }
  return setup;
}
