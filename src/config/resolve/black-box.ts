import { describeCustomApp } from '../../core/model/derived-services.ts';
import { MODES } from '../../core/model/keywords.ts';
import { requireDefined } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { BlackBoxService, Service } from '../../core/model/service.ts';
import { parseAddress } from '../../core/net/cidr.ts';
import { getServiceApp, speaksHttp } from '../../nodes/apps/index.ts';
import type { RawLab } from '../schema/raw-service.ts';
import { validateAssignableAddress } from './address.ts';
import type { Resolver } from './resolver.ts';

type RawEntry = RawLab['blackBoxServices'][string];

const BLACK_BOX_KEYS: readonly string[] = ['vip', 'port', 'protocol', 'app', 'request', 'response', 'servers'];

/** Resolves a service that has no forwarding mode. Returns undefined if it has errors. */
export function resolveBlackBoxService(
  resolver: Resolver,
  name: string,
  nodes: readonly LabNode[],
): BlackBoxService | undefined {
  const raw = requireDefined(resolver.raw.blackBoxServices[name], name);
  const path = ['services', name];
  const { port, protocol = 'tcp', servers, request, response } = raw;
  const vip = parseAddress(raw.vip);
  const [balancingKey] = Object.keys(raw).filter((key) => !BLACK_BOX_KEYS.includes(key));
  const twin = Object.entries({ ...resolver.raw.services, ...resolver.raw.blackBoxServices }).find(
    ([, s]) =>
      parseAddress(s.vip)?.text === vip?.text && s.port === port && (s.protocol ?? 'tcp') === protocol && !!s.mode,
  );
  if (raw.mode)
    resolver.reportError(
      path,
      `"services.${name}" is missing "reals": expected real servers with their weights: { rs1: 100 }`,
      'key',
    );
  else if (balancingKey)
    resolver.reportError(
      path,
      `"services.${name}" is missing "mode": expected one of ${MODES.join(', ')}, because it has "${balancingKey}"`,
      'key',
    );
  else if (port === 0) resolver.reportError([...path, 'port'], 'only a service with a mode can match every port');
  else if (twin) resolver.reportError([...path, 'port'], `service "${twin[0]}" already uses ${raw.vip} port ${port}`);
  if (!nodes.some((n) => n.kind === 'client') && !resolver.isIncomplete('nodes') && !balancingKey)
    resolver.reportError(path, 'the lab has no client; add a node of kind client', 'key');
  for (const [i, server] of (servers ?? []).entries())
    resolver.resolveNodeName(nodes, server, undefined, [...path, 'servers', i]);
  if (!vip) return undefined;
  validateAssignableAddress(resolver, vip, [...path, 'vip']);
  const app = raw.app ?? (request?.data === undefined ? undefined : 'raw');
  const service = { name, vip: vip.text, port, protocol, ...describeCustomApp(protocol, app) };
  const { transports, oneWay } = getServiceApp(service);
  if (!transports.includes(protocol))
    resolver.reportError(
      [...path, 'app'],
      `${service.app} needs ${transports[0].toUpperCase()}; the service is ${protocol.toUpperCase()}`,
    );
  else if (oneWay)
    resolver.reportError(
      [...path, 'app'],
      `${service.app} sends no response, so it needs a mode and real servers to observe`,
    );
  return { ...service, ...(servers && { servers }), ...resolveExchange(resolver, service, { request, response }) };
}

/** Resolves the `request` and `response` of a service. With either, the built-in pages no longer apply. */
export function resolveExchange(
  resolver: Resolver,
  service: Service,
  { request, response }: Pick<RawEntry, 'request' | 'response'>,
): Pick<Service, 'request' | 'response' | 'hasCustomServers'> {
  const { name, app } = service;
  const isHttp = speaksHttp(service);
  const rules = [
    ['request', 'host', request?.host, isHttp || app === 'dns', 'HTTP and the app dns'],
    ['request', 'path', request?.path, isHttp, 'HTTP'],
    ['request', 'data', request?.data, app === 'raw', 'the app raw'],
    ['response', 'status', response?.status, isHttp || app === 'dns', 'HTTP and the app dns'],
    ['response', 'contains', response?.contains, !['dns', 'connect', 'syslog'].includes(app), 'responses with text'],
  ] as const;
  for (const [section, key, value, applies, scope] of rules)
    if (value !== undefined && !applies)
      resolver.reportError(
        ['services', name, section, key],
        `"${key}" applies only to ${scope}, but "${name}" runs ${app} over ${service.protocol}`,
        'key',
      );
  const isCustom = request || response || app === 'raw' || app === 'connect';
  // Parsing drops the keys that the schema allows to be undefined.
  return isCustom ? JSON.parse(JSON.stringify({ request, response, hasCustomServers: true })) : {};
}
