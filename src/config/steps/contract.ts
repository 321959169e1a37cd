import { listServices } from '../../core/model/lookup.ts';
import type { Step } from '../../core/model/step.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import type { YamlPath } from '../source.ts';
import { type StepResolveContext, serviceNameSchema } from './step-definition.ts';
import type { StepResolver } from './step-resolver.ts';

const contractStepSchema = serviceNameSchema(
  'Uses packet captures to verify that a service or SNAT rule forwards traffic as its mode requires, or that a VRRP instance has one master',
);

function resolveContractStep(resolver: StepResolver, context: StepResolveContext, name: string, path: YamlPath): Step | undefined {
  if (context.snat.some((s) => s.name === name) || resolver.isInvalidEntry(`snat.${name}`))
    return { kind: 'snat', rule: name };
  const isService = listServices(context).some((s) => s.name === name);
  if (!isService && (context.vrrp.some((v) => v.name === name) || resolver.isInvalidEntry(`vrrp.${name}`)))
    return { kind: 'vrrp', instance: name };
  const names = [...listServices(context), ...context.snat, ...context.vrrp].map((s) => s.name);
  if (!isService && !resolver.isInvalidEntry(`services.${name}`))
    resolver.reportError(path, `there is no service "${name}"${didYouMean(name, names)}`);
  return isService ? { kind: 'contract', service: name } : undefined;
}

export const contractStepDefinition = { shape: contractStepSchema, resolve: resolveContractStep };
