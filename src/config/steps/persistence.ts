import type { Step } from '../../core/model/step.ts';
import { describeMatchingModes } from '../../core/modes/index.ts';
import { durationToMs, formatMs } from '../../core/net/duration.ts';
import { getDriversOrDefault } from '../../nodes/drivers/index.ts';
import type { YamlPath } from '../source.ts';
import { resolveServiceName, type StepResolveContext, serviceNameSchema } from './step-definition.ts';
import type { StepResolver } from './step-resolver.ts';

const persistenceStepSchema = serviceNameSchema(
  'Checks that a client stays with its real server for the persistence time, and moves afterwards',
);

function resolvePersistenceStep(resolver: StepResolver, context: StepResolveContext, name: string, path: YamlPath): Step | undefined {
  const service = resolveServiceName(resolver, context, name, path);
  if (service && !service.persistence) resolver.reportError(path, `service "${name}" has no persistence`);
  const isRoundRobin = service && ['rr', 'wrr'].includes(service.scheduler);
  if (service && (!isRoundRobin || new Set(service.realServers.map((s) => s.weight)).size > 1))
    resolver.reportError(
      path,
      `a client is guaranteed to move only with scheduler rr, or wrr with equal weights; service "${name}" uses ${service.scheduler}`,
    );
  if (service?.persistence)
    for (const driver of getDriversOrDefault(context.nodes)) {
      const { timeouts: raw } = resolver.raw;
      const toSeconds = (text: string) => durationToMs(text) / 1000;
      const lingerMs = driver.connectionLingerMs(
        service,
        raw ? { tcp: toSeconds(raw.tcp), fin: toSeconds(raw.fin), udp: toSeconds(raw.udp) } : driver.defaultTimeouts,
      );
      const exceedsWithZeroTimeouts =
        driver.connectionLingerMs(service, { tcp: 0, fin: 0, udp: 0 }) > service.persistence.timeoutMs;
      const modeHint = exceedsWithZeroTimeouts
        ? ` and mode ${describeMatchingModes((m) => m.forwardingPath.replySender === 'real-server', 'or')}`
        : '';
      if (lingerMs > service.persistence.timeoutMs)
        resolver.reportError(
          path,
          `driver ${driver.name} retains closed ${service.mode} connections and their persistence template for ${formatMs(lingerMs)}, longer than the persistence timeout of ${formatMs(service.persistence.timeoutMs)}; this step needs shorter \`timeouts:\`${modeHint}`,
        );
    }
  if (service && service.realServers.length < 2)
    resolver.reportError(path, `service "${name}" has only one real server, so a client cannot move`);
  return service && { kind: 'persistence', service: name };
}

export const persistenceStepDefinition = { shape: persistenceStepSchema, resolve: resolvePersistenceStep };
