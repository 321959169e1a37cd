import * as z from 'zod';
import { otherAsked } from '../../apps/asked.ts';
import { appOf } from '../../apps/index.ts';
import type { Step } from '../../model/step.ts';
import { didYouMean } from '../../nearest.ts';
import { mapping, nodeName } from '../schema-words.ts';
import type { YamlPath } from '../source.ts';
import type { StepResolver } from './step-resolver.ts';
import { type StepResolveContext, serviceName, serviceNamed } from './step-word.ts';

export const shape = z
  .strictObject(
    {
      service: serviceName('The service'),
      stop: nodeName('The real server whose program is stopped and started again'),
    },
    mapping('{ service: ..., stop: REALSERVER }'),
  )
  .meta({
    description:
      'Stops a real server’s program: the health check must remove the server within its budget, and add it again',
  });

export function resolve(
  r: StepResolver,
  known: StepResolveContext,
  raw: z.infer<typeof shape>,
  path: YamlPath,
): Step | undefined {
  const service = serviceNamed(r, known, raw.service, [...path, 'service']);
  const server = r.lookup(known.nodes, raw.stop, 'realserver', [...path, 'stop']);
  if (server && service && !service.reals.some((real) => real.node === raw.stop)) {
    const names = [...new Set(service.reals.map((real) => real.node))];
    r.wrong(
      [...path, 'stop'],
      `"${raw.stop}" is not a real server of "${service.name}"${didYouMean(raw.stop, names) || `; it has ${names.join(', ')}`}`,
    );
  }
  if (service && !service.health) r.wrong([...path, 'service'], `service "${service.name}" has no health check`);
  if (service?.health?.probe.kind === 'ping')
    r.wrong(
      [...path, 'service'],
      `service "${service.name}" uses a ping check, which still passes when the server program is stopped; use fault: kill:${raw.stop}, or another health check`,
    );
  const other = service && otherAsked(known, service, raw.stop);
  if (service && other !== undefined)
    r.wrong(
      [...path, 'stop'],
      `the health check of "${service.name}" probes port ${service.health?.port}, where ${other} keeps responding on ${raw.stop} after ${appOf(service).program} stops; use fault: kill:${raw.stop}, or check the service port`,
    );
  return service && { kind: 'health', ...raw };
}
