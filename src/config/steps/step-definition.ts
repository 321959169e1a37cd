import type { z } from 'zod';
import { countExtraClientAddresses } from '../../core/model/client-addresses.ts';
import { listVipDirectors, withDerivedServices } from '../../core/model/derived-services.ts';
import type { DriverName } from '../../core/model/keywords.ts';
import { listServices } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { BgpDomain, OspfDomain } from '../../core/model/routing-protocols.ts';
import type { BlackBoxService, Service, VirtualService } from '../../core/model/service.ts';
import { isVirtualService } from '../../core/model/service.ts';
import type { SnatRule } from '../../core/model/snat.ts';
import type { ServiceSelection, Step } from '../../core/model/step.ts';
import { isSelected } from '../../core/model/step.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { parseAddress } from '../../core/net/cidr.ts';
import { formatList } from '../../core/text/format.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import { addressSchema, oneOrMore, stringSchema } from '../schema/primitives.ts';
import type { YamlPath } from '../source.ts';
import type { StepResolver } from './step-resolver.ts';

/** The parts of the lab that steps can refer to. */
export interface StepResolveContext {
  readonly nodes: readonly LabNode[];
  readonly services: readonly VirtualService[];
  readonly blackBoxServices: readonly BlackBoxService[];
  readonly snat: readonly SnatRule[];
  readonly vrrp: readonly VrrpInstance[];
  readonly ospf: readonly OspfDomain[];
  readonly bgp: readonly BgpDomain[];
}

/**
 * A kind of scenario step: its schema, and how to resolve it. On failure, `resolve` reports its errors and returns
 * undefined.
 */
export interface StepDefinition<S extends z.ZodType> {
  readonly shape: S;
  resolve(resolver: StepResolver, context: StepResolveContext, raw: z.infer<S>, path: YamlPath): Step | undefined;
}

/** A step can wait for up to one day. */
export const WAIT_RANGE = ['0s', '1440m'] as const;

export const serviceNameSchema = (description: string) => stringSchema('a service name', description, () => true);

/** Finds a service of any kind by name, or reports an error. */
export function resolveAnyServiceName(
  resolver: StepResolver,
  context: StepResolveContext,
  name: string,
  path: YamlPath,
): Service | undefined {
  const services = listServices(context);
  const service = services.find((s) => s.name === name);
  const names = services.map((s) => s.name);
  if (!service && !resolver.isInvalidEntry(`services.${name}`))
    resolver.reportError(path, `there is no service "${name}"${didYouMean(name, names)}`);
  return service;
}

/** Finds a virtual service by name, or reports an error. */
export function resolveServiceName(
  resolver: StepResolver,
  context: StepResolveContext,
  name: string,
  path: YamlPath,
): VirtualService | undefined {
  const service = resolveAnyServiceName(resolver, context, name, path);
  if (!service || isVirtualService(service)) return service;
  resolver.reportError(path, `service "${name}" has no mode, and therefore no table or real servers`);
  return undefined;
}

/** The keys with which a step selects services. */
export const selectionKeys = {
  service: oneOrMore(
    serviceNameSchema('A service'),
    'a service',
    'The services that the other keys apply to (default: all)',
  ).optional(),
  vip: addressSchema('Selects the services of this address instead').optional(),
};

/** Resolves a step's `service` and `vip`. Also returns the selected services, as far as the lab file shows them. */
export function resolveSelection(
  resolver: StepResolver,
  context: StepResolveContext,
  raw: z.infer<z.ZodObject<typeof selectionKeys>>,
  path: YamlPath,
): { readonly selection: ServiceSelection; readonly selected: readonly Service[] } {
  const services = raw.service === undefined ? undefined : [raw.service].flat();
  const vip = raw.vip === undefined ? undefined : parseAddress(raw.vip)?.text;
  const selection = { ...(services && { services }), ...(vip && { vip }) };
  for (const name of services ?? []) resolveAnyServiceName(resolver, context, name, [...path, 'service']);
  if (services && vip)
    resolver.reportError([...path, 'vip'], 'vip and service are mutually exclusive; remove one of them', 'key');
  const scenario = [{ kind: 'idle', durationMs: 0, flow: 'survives', ...selection } as const];
  const selected = listServices(withDerivedServices({ ...context, scenario })).filter((s) => isSelected(selection, s));
  const isComplete = !['nodes', 'services', 'vrrp'].some((section) => resolver.isIncomplete(section));
  if (vip && isComplete && !services) validateVip(resolver, context, vip, selected, [...path, 'vip']);
  return { selection, selected };
}

/** A director's own script or program may move an address, or listen on a port, that the lab file does not show. */
function validateVip(
  resolver: StepResolver,
  context: StepResolveContext,
  vip: string,
  selected: readonly Service[],
  path: YamlPath,
): void {
  const directors = listVipDirectors(context, vip);
  const addresses = [
    ...listServices(context).map((s) => s.vip),
    ...context.vrrp.flatMap((v) => v.addresses.map((a) => a.address)),
  ];
  if (!context.nodes.some((n) => n.kind === 'client'))
    resolver.reportError(path, 'the lab has no client; add a node of kind client');
  else if (directors.some((d) => d.setup || d.programs)) return;
  else if (!addresses.includes(vip))
    resolver.reportError(
      path,
      `no service or VRRP instance has ${vip}${addresses[0] ? `; the VIPs are ${[...new Set(addresses)].join(', ')}` : ''}`,
    );
  else if (selected.length === 0)
    resolver.reportError(
      path,
      `nothing responds on ${vip}; add serve: [80/tcp] to ${formatList(directors.map((d) => d.name))}`,
    );
}

/** Reports a step that needs more client addresses than the client's subnet has free. */
export function validateClientAddressCount(
  resolver: StepResolver,
  context: StepResolveContext,
  service: Service,
  required: number,
  path: YamlPath,
): void {
  const available = countExtraClientAddresses(context, service, required);
  if (available !== undefined && available < required)
    resolver.reportError(
      path,
      `this step needs ${required} extra client addresses, but the subnet has room for ${available}; use a larger subnet`,
    );
}

/** Returns whether a step or expectation with this `driver` key applies to the lab. */
export function usesDriver({ nodes }: StepResolveContext, driver: DriverName | undefined): boolean {
  return driver === undefined || nodes.some((node) => node.driver === driver);
}
