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
import type { Path } from '../source.ts';
import type { StepResolver } from './step-resolver.ts';

/** The names that steps may refer to. */
export interface Known {
  readonly nodes: readonly LabNode[];
  readonly services: readonly Service[];
  readonly snat: readonly SnatRule[];
  readonly vrrp: readonly VrrpInstance[];
  readonly ospf: readonly OspfDomain[];
  readonly bgp: readonly BgpDomain[];
}

/**
 * A word of the scenario: its shape in the lab file, and the step that it means. A failing `resolve` reports its mistakes
 * and returns undefined.
 */
export interface StepWordOf<S extends z.ZodType> {
  readonly shape: S;
  resolve(r: StepResolver, known: Known, raw: z.infer<S>, path: Path): Step | undefined;
}

/** Range of a step's wait: from nothing to a day. */
export const WAIT = ['0s', '1440m'] as const;

/** The shape of a service's name. */
export const serviceName = (description: string) => text('a service’s name', description, () => true);

/** Returns the service of that name; reports a mistake if there is none. */
export function serviceNamed(r: StepResolver, known: Known, name: string, path: Path): Service | undefined {
  const service = known.services.find((s) => s.name === name);
  const names = known.services.map((s) => s.name);
  if (!service && !r.isDropped(`services.${name}`))
    r.wrong(path, `there is no service "${name}"${didYouMean(name, names)}`);
  return service;
}

/** Reports a step that asks from more client addresses than the client's subnet has room for. */
export function needsClients(r: StepResolver, known: Known, service: Service, wanted: number, path: Path): void {
  const room = moreClients(known, service, wanted);
  if (room !== undefined && room < wanted)
    r.wrong(
      path,
      `this takes ${wanted} more addresses of the client, and its subnet has room for ${room}; give its segment a larger one`,
    );
}
