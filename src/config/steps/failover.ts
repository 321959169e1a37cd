import * as z from 'zod';
import { findVrrpInstanceByAddress, getPreferredMasters } from '../../core/model/lookup.ts';
import type { Step } from '../../core/model/step.ts';
import { expecting, nodeNameSchema } from '../schema/primitives.ts';
import type { YamlPath } from '../source.ts';
import { faultStepDefinition } from './fault.ts';
import { resolveAnyServiceName, type StepResolveContext, serviceNameSchema } from './step-definition.ts';
import type { StepResolver } from './step-resolver.ts';

const failoverStepSchema = z
  .strictObject(
    {
      service: serviceNameSchema('The service whose VIP moves'),
      kill: nodeNameSchema('The director that is killed and started again'),
      to: nodeNameSchema('The director that must take over'),
    },
    expecting('{ service: ..., kill: DIRECTOR, to: DIRECTOR }'),
  )
  .meta({
    description: 'Shorthand for the fault `kill:DIRECTOR`, which also validates the expected successor',
  });

/** A failover is a fault that kills the master. */
function resolveFailoverStep(
  resolver: StepResolver,
  context: StepResolveContext,
  raw: z.infer<typeof failoverStepSchema>,
  path: YamlPath,
): Step | undefined {
  const { service, kill, to } = raw;
  const resolvedService = resolveAnyServiceName(resolver, context, service, [...path, 'service']);
  let namesAreValid = resolvedService !== undefined;
  const vrrp = resolvedService && findVrrpInstanceByAddress(context, resolvedService.vip);
  for (const [key, name] of [
    ['kill', kill],
    ['to', to],
  ] as const) {
    const director = resolver.resolveNodeName(context.nodes, name, 'director', [...path, key]);
    if (!director) namesAreValid = false;
    else if (resolvedService && !resolver.isIncomplete('vrrp') && !vrrp?.members.some((m) => m.node === name)) {
      resolver.reportError([...path, key], `"${name}" is not a member of a vrrp instance for service "${service}"`);
      namesAreValid = false;
    }
  }
  if (!namesAreValid) return undefined;
  const preferredMasters = vrrp ? getPreferredMasters(vrrp) : [];
  const [successor, ...rest] = (vrrp?.members ?? []).filter((m) => m.node !== kill);
  const tiedMember = successor && rest.find((m) => m.priority === successor.priority);
  if (kill === to) resolver.reportError([...path, 'to'], `"${to}" cannot take over: it is the director being killed`);
  else if (preferredMasters[0] && !preferredMasters.some((m) => m.node === kill))
    resolver.reportError(
      [...path, 'kill'],
      `"${kill}" is not the master: "${preferredMasters[0].node}" has the highest priority`,
    );
  else if (successor && tiedMember)
    resolver.reportError(
      [...path, 'to'],
      `"${successor.node}" and "${tiedMember.node}" have the same priority, so either may take over; use fault: kill:${kill}`,
    );
  else if (successor && successor.node !== to)
    resolver.reportError(
      [...path, 'to'],
      `"${to}" will not take over: "${successor.node}" has the next highest priority`,
    );
  return faultStepDefinition.resolve(resolver, context, { inject: `kill:${kill}`, service }, path);
}

export const failoverStepDefinition = { shape: failoverStepSchema, resolve: resolveFailoverStep };
