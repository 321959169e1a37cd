import { findClientAddress, isClientAdmitted } from '../../core/model/client-addresses.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getAddressFamily, getServiceClients } from '../../core/model/lookup.ts';
import type { DpvsServiceOptions, VirtualService } from '../../core/model/service.ts';
import { parseAddress, parseSubnet } from '../../core/net/cidr.ts';
import { durationToMs } from '../../core/net/duration.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
import { matchesLabService, readCustomConfigs } from '../keepalived/custom-configs.ts';
import type { RawService } from '../schema/lab.ts';
import type { Resolver } from './resolver.ts';

export function resolveDpvsOptions(resolver: Resolver, name: string, raw: RawService): DpvsServiceOptions {
  const resolveList = (key: 'allow' | 'deny') =>
    (raw[key] ?? []).map((text, i) => {
      const path = ['services', name, key, i];
      if (getAddressFamily(text) !== getAddressFamily(raw.vip))
        resolver.reportError(path, `${text} and VIP ${raw.vip} are in different address families`);
      const subnet = parseSubnet(text);
      if (subnet) resolver.resolveNetwork(text, subnet, path);
      return subnet ? `${subnet.address.text}/${subnet.prefix}` : (parseAddress(text)?.text ?? text);
    });
  return {
    ...(raw.synproxy ? { synproxy: true } : {}),
    ...(raw.proxy_protocol ? { proxyProtocol: raw.proxy_protocol } : {}),
    ...(raw.allow ? { allow: resolveList('allow') } : {}),
    ...(raw.deny ? { deny: resolveList('deny') } : {}),
    ...(raw.established_timeout ? { establishedTimeoutMs: durationToMs(raw.established_timeout) } : {}),
    ...(raw.expire_quiescent ? { expiresQuiescent: true } : {}),
    ...(raw.passive_health ? { passiveHealth: true } : {}),
  };
}

/** Reports a service that ignores the client that tests it. */
export function validateClientAccess(resolver: Resolver, lab: Lab): void {
  for (const service of lab.services.filter((s) => s.allow || s.deny)) {
    const address = findClientAddress(lab, service)?.address;
    if (address === undefined || isClientAdmitted(service, address)) continue;
    resolver.reportError(
      ['services', service.name, isClientAdmitted({ deny: service.deny ?? [] }, address) ? 'allow' : 'deny'],
      `"${getServiceClients(lab, service)[0]?.name}" sends the test requests, but this list shuts out its address ${address}; change the list or the address`,
      'key',
    );
  }
}

/**
 * Completes the services with the options of a custom keepalived.conf that need nothing from clients or real servers.
 * They are then checked as if the lab file had them. A key in the lab file takes precedence.
 */
export function inheritDpvsOptions({ raw }: Resolver, lab: Lab): readonly VirtualService[] {
  const directors = lab.nodes.filter((n) => n.keepalived && n.driver && getDriver(n).keepalivedFork);
  const [config] = directors[0] ? readCustomConfigs({ ...lab, scenario: [] }, '').directors.values() : [];
  return lab.services.map((service) => {
    const own = raw.services?.[service.name];
    const { synproxy, establishedTimeoutMs, expiresQuiescent } =
      config?.services.find((s) => matchesLabService(s, service))?.dpvs ?? {};
    return {
      ...(synproxy && own?.synproxy === undefined ? { synproxy } : {}),
      ...(expiresQuiescent && own?.expire_quiescent === undefined ? { expiresQuiescent } : {}),
      ...(establishedTimeoutMs ? { establishedTimeoutMs } : {}),
      ...service,
    };
  });
}
