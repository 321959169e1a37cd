import type { z } from 'zod';
import type { BgpDomain } from '../../core/model/bgp.ts';
import { countExtraClientAddresses } from '../../core/model/client-addresses.ts';
import type { DriverName } from '../../core/model/keywords.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { OspfDomain } from '../../core/model/ospf.ts';
import type { VirtualService } from '../../core/model/service.ts';
import type { SnatRule } from '../../core/model/snat.ts';
import type { Step } from '../../core/model/step.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import { stringSchema } from '../schema/primitives.ts';
import type { YamlPath } from '../source.ts';
import type { StepResolver } from './step-resolver.ts';

/** The parts of the lab that steps can refer to. */
export interface StepResolveContext {
  readonly nodes: readonly LabNode[];
  readonly services: readonly VirtualService[];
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

/** Finds a service by name, or reports an error. */
export function resolveServiceName(
  resolver: StepResolver,
  context: StepResolveContext,
  name: string,
  path: YamlPath,
): VirtualService | undefined {
  const service = context.services.find((s) => s.name === name);
  const names = context.services.map((s) => s.name);
  if (!service && !resolver.isInvalidEntry(`services.${name}`))
    resolver.reportError(path, `there is no service "${name}"${didYouMean(name, names)}`);
  return service;
}

/** Reports a step that needs more client addresses than the client's subnet has free. */
export function validateClientAddressCount(
  resolver: StepResolver,
  context: StepResolveContext,
  service: VirtualService,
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
