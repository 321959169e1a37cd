import { usageError } from '../../core/errors/failure.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getServiceClients, listServices } from '../../core/model/lookup.ts';
import type { Service } from '../../core/model/service.ts';
import { parseAddress } from '../../core/net/cidr.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';

/** Where `lab port-forward` listens, and where it connects to. */
interface ForwardTarget {
  /** The service, or else the address and port. */
  readonly name: string;
  /** 0 for any free port. */
  readonly localPort: number;
  readonly scheme: string;
  readonly address: string;
  readonly port: number;
  /** The node that connects to the address. */
  readonly client: string;
}

const MAX_PORT = 65_535;

/** Returns what a lab offers to forward: its TCP services. */
export function listForwardTargets(lab: Lab): readonly string[] {
  return listServices(lab).flatMap(({ name, protocol }) => (protocol === 'tcp' ? name : []));
}

/**
 * Parses `[LOCAL_PORT:]SERVICE` or `[LOCAL_PORT:]ADDRESS:PORT`. An IPv6 address stands in brackets.
 * @throws Failure if the text is invalid, the service does not use TCP, or no client can reach it.
 */
export function parseForwardTarget(lab: Lab, spec: string): ForwardTarget {
  const targets = listForwardTargets(lab);
  const fail = (reason: string) =>
    usageError(
      'invalid-forward',
      `cannot forward "${spec}": ${reason}`,
      `use [LOCAL_PORT:]SERVICE or [LOCAL_PORT:]ADDRESS:PORT${targets[0] ? `; the lab has ${targets.join(', ')}` : ''}`,
    );
  const [, localPort = '0', name = ''] = /^(?:(\d+):)?(.*)$/s.exec(spec) ?? [];
  const service = listServices(lab).find((s) => s.name === name) ?? parseEndpoint(name);
  if (!service) throw fail(`lab "${lab.name}" has no service "${name}"`);
  if (Math.max(Number(localPort), service.port) > MAX_PORT) throw fail(`ports end at ${MAX_PORT}`);
  if (service.protocol !== 'tcp') throw fail(`${name} uses ${service.protocol}, and only TCP can be forwarded`);
  const [client] = getServiceClients(lab, service);
  if (!client) throw fail(`lab "${lab.name}" has no client that can reach ${name}`);
  const { probeMode } = getServiceApp(service).client;
  return {
    name,
    localPort: Number(localPort),
    scheme: probeMode.startsWith('http') ? probeMode : 'tcp',
    address: service.vip,
    port: service.port,
    client: client.name,
  };
}

function parseEndpoint(text: string): Service | undefined {
  const [, host = '', port] = /^\[?(.+?)\]?:([1-9]\d*)$/.exec(text) ?? [];
  const address = parseAddress(host);
  const app = port === '443' ? 'https' : 'http';
  return address && { name: text, vip: address.text, port: Number(port), protocol: 'tcp', app };
}
