import type { Step } from '../../model/step.ts';
import { didYouMean } from '../../nearest.ts';
import type { YamlPath } from '../source.ts';
import type { StepResolver } from './step-resolver.ts';
import { type StepResolveContext, serviceName } from './step-word.ts';

export const shape = serviceName(
  'Uses packet captures to verify that a service or SNAT rule forwards traffic as its mode requires',
);

export function resolve(r: StepResolver, known: StepResolveContext, name: string, path: YamlPath): Step | undefined {
  if (known.snat.some((s) => s.name === name) || r.isDropped(`snat.${name}`)) return { kind: 'snat', rule: name };
  const service = known.services.some((s) => s.name === name);
  const names = [...known.services, ...known.snat].map((s) => s.name);
  if (!service && !r.isDropped(`services.${name}`))
    r.wrong(path, `there is no service "${name}"${didYouMean(name, names)}`);
  return service ? { kind: 'contract', service: name } : undefined;
}
