import type { Lab } from '../../core/model/lab.ts';
import { getHealthCheckPort } from '../../core/model/lookup.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { getServiceApp, serversByProtocol } from './index.ts';

/**
 * Returns the program that responds to a service's health check on a separate port. Returns undefined if that is the
 * service's own program or is unknown.
 */
export function findSeparateHealthProgram(
  lab: Pick<Lab, 'nodes' | 'services'>,
  service: VirtualService,
  nodeName: string,
): string | undefined {
  const realServer = service.realServers.find((r) => r.node === nodeName);
  if (!service.health || !realServer) return undefined;
  const port = getHealthCheckPort(service.health, realServer);
  if (port === realServer.port) return undefined;
  const listed = lab.nodes.find((n) => n.name === nodeName)?.serve.find((s) => s.port === port);
  const otherService = lab.services.find((s) => s.realServers.some((r) => r.node === nodeName && r.port === port));
  const program = listed
    ? serversByProtocol[listed.protocol].program
    : otherService && getServiceApp(otherService).program;
  return program === getServiceApp(service).program ? undefined : program;
}
