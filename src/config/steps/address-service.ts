import { findVrrpInstanceByAddress } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { createAddressService } from '../../core/modes/address-service.ts';
import { parseAddress } from '../../core/net/cidr.ts';
import type { YamlPath } from '../source.ts';
import type { StepResolveContext } from './step-definition.ts';
import type { StepResolver } from './step-resolver.ts';

/**
 * Builds a pseudo-service for a VRRP address, on a TCP port that all of its directors serve. Reports an error if there
 * is none.
 */
export function resolveAddressService(
  resolver: StepResolver,
  context: StepResolveContext,
  text: string,
  path: YamlPath,
): VirtualService | undefined {
  const vip = parseAddress(text)?.text ?? text;
  const vrrp = findVrrpInstanceByAddress(context, vip);
  if (!vrrp) {
    const virtualAddresses = context.vrrp.flatMap((v) => v.addresses.map((a) => a.address));
    if (!resolver.isIncomplete('vrrp'))
      resolver.reportError(
        path,
        `no VRRP instance manages ${vip}${virtualAddresses.length > 0 ? `; the VRRP addresses are ${virtualAddresses.join(', ')}` : ''}`,
      );
    return undefined;
  }
  const members = context.nodes.filter((n) => vrrp.members.some((m) => m.node === n.name));
  if (members.length === 0) return undefined;
  const vipServices = context.services.filter((s) => s.vip === vip);
  const listTcpPorts = ({ serve, programs = [] }: LabNode) => [
    ...serve.flatMap(({ port, protocol }) => (protocol === 'tcp' ? port : [])),
    ...programs.flatMap(({ ready }) =>
      ready.flatMap((c) => (c.startsWith('tcp:') ? Number(c.slice('tcp:'.length)) : [])),
    ),
  ];
  const port = members
    .flatMap(listTcpPorts)
    .filter((port) => members.every((member) => listTcpPorts(member).includes(port)))
    .find((port) => vipServices.every((s) => s.entry === undefined && s.port !== port));
  if (port === undefined) {
    const names = members.map((n) => n.name).join(' and ');
    const [service] = vipServices.map((s) => s.name);
    resolver.reportError(
      path,
      service === undefined
        ? `${names} serve no common TCP port, so nothing responds on ${vip}; add serve: [80/tcp] to each`
        : `${vip} is served by the real servers of "${service}", not by the directors; use service: ${service}`,
    );
    return undefined;
  }
  return createAddressService(vip, port);
}
