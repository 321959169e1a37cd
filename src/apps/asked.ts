import type { Lab } from '../model/lab.ts';
import { checkedPort } from '../model/lookup.ts';
import type { Service } from '../model/service.ts';
import { appOf, serverOf } from './index.ts';

/**
 * Returns the program that responds to a service's health check on a separate port. Returns undefined if that is the
 * service's own program or is unknown.
 */
export function otherAsked(lab: Pick<Lab, 'nodes' | 'services'>, service: Service, name: string): string | undefined {
  const real = service.reals.find((r) => r.node === name);
  if (!service.health || !real) return undefined;
  const port = checkedPort(service.health, real);
  if (port === real.port) return undefined;
  const listed = lab.nodes.find((n) => n.name === name)?.serve.find((s) => s.port === port);
  const other = lab.services.find((s) => s.reals.some((r) => r.node === name && r.port === port));
  const program = listed ? serverOf[listed.protocol].program : other && appOf(other).program;
  return program === appOf(service).program ? undefined : program;
}
