import * as z from 'zod';
import type { Step } from '../../core/model/step.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import { findSeparateHealthProgram } from '../../nodes/apps/health-check-program.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { findServerProgram } from '../../nodes/faults/server-effects.ts';
import { expecting, nodeNameSchema } from '../schema/primitives.ts';
import type { YamlPath } from '../source.ts';
import { faultStepDefinition } from './fault.ts';
import { resolveServiceName, type StepResolveContext, serviceNameSchema } from './step-definition.ts';
import type { StepResolver } from './step-resolver.ts';

const healthStepSchema = z
  .strictObject(
    {
      service: serviceNameSchema('The service'),
      stop: nodeNameSchema('The real server whose application is stopped and restarted'),
    },
    expecting('{ service: ..., stop: REALSERVER }'),
  )
  .meta({
    description:
      "Shorthand for a fault that stops a real server's application. The health check must remove the server within the time that its timers allow, then add it again",
  });

function resolveHealthStep(
  resolver: StepResolver,
  context: StepResolveContext,
  raw: z.infer<typeof healthStepSchema>,
  path: YamlPath,
): Step | undefined {
  const service = resolveServiceName(resolver, context, raw.service, [...path, 'service']);
  const server = resolver.resolveRealServerName(context.nodes, raw.stop, [...path, 'stop']);
  if (server && service && !service.realServers.some((realServer) => realServer.node === raw.stop)) {
    const names = [...new Set(service.realServers.map((realServer) => realServer.node))];
    resolver.reportError(
      [...path, 'stop'],
      `"${raw.stop}" is not a real server of "${service.name}"${didYouMean(raw.stop, names) || `; it has ${names.join(', ')}`}`,
    );
  }
  if (service && !service.health)
    resolver.reportError([...path, 'service'], `service "${service.name}" has no health check`);
  if (service?.health?.probe.kind === 'ping')
    resolver.reportError(
      [...path, 'service'],
      `service "${service.name}" uses a ping check, which still passes when the server program is stopped; use fault: kill:${raw.stop}, or another health check`,
    );
  const otherProgram = service && findSeparateHealthProgram(context, service, raw.stop);
  if (service && otherProgram !== undefined)
    resolver.reportError(
      [...path, 'stop'],
      `the health check of "${service.name}" probes port ${service.health?.port}, where ${otherProgram} keeps responding on ${raw.stop} after ${getServiceApp(service).program} stops; use fault: kill:${raw.stop}, or check the service port`,
    );
  if (!service || !server) return undefined;
  const program = findServerProgram(context, service, raw.stop);
  if (program !== undefined && !server.container)
    return faultStepDefinition.resolve(
      resolver,
      context,
      { inject: `stop:${raw.stop}/${program}`, service: service.name },
      path,
    );
  resolver.reportError(
    [...path, 'stop'],
    `lvslab does not run the server of "${service.name}" on ${raw.stop}; use fault: kill:${raw.stop}`,
  );
  return undefined;
}

export const healthStepDefinition = { shape: healthStepSchema, resolve: resolveHealthStep };
