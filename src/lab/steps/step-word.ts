import type { z } from 'zod';
import type { BgpDomain } from '../../model/bgp.ts';
import { moreClients } from '../../model/client-addresses.ts';
import type { LabNode } from '../../model/node.ts';
import type { OspfDomain } from '../../model/ospf.ts';
import type { Service } from '../../model/service.ts';
import type { SnatRule } from '../../model/snat.ts';
import type { Step } from '../../model/step.ts';
import type { VrrpInstance } from '../../model/vrrp.ts';
import { didYouMean } from '../../nearest.ts';
import { text } from '../schema-words.ts';
import type { YamlPath } from '../source.ts';
import type { StepResolver } from './step-resolver.ts';

/** The parts of the lab that steps can refer to. */
export interface StepResolveContext {
  readonly nodes: readonly LabNode[];
  readonly services: readonly Service[];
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
  resolve(r: StepResolver, known: StepResolveContext, raw: z.infer<S>, path: YamlPath): Step | undefined;
}

/** A step can wait for up to one day. */
export const WAIT = ['0s', '1440m'] as const;

export const serviceName = (description: string) => text('a service name', description, () => true);

/** Finds a service by name, or reports an error. */
export function serviceNamed(
  r: StepResolver,
  known: StepResolveContext,
  name: string,
  path: YamlPath,
): Service | undefined {
  const service = known.services.find((s) => s.name === name);
  const names = known.services.map((s) => s.name);
  if (!service && !r.isDropped(`services.${name}`))
    r.wrong(path, `there is no service "${name}"${didYouMean(name, names)}`);
  return service;
}

/** Reports a step that needs more client addresses than the client's subnet has free. */
export function needsClients(
  r: StepResolver,
  known: StepResolveContext,
  service: Service,
  wanted: number,
  path: YamlPath,
): void {
  const room = moreClients(known, service, wanted);
  if (room !== undefined && room < wanted)
    r.wrong(
      path,
      `this step needs ${wanted} extra client addresses, but the subnet has room for ${room}; use a larger subnet`,
    );
}
