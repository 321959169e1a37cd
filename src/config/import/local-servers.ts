// Database pairs often use a virtual server as a tracker. Its only real server is the director itself, and a notify_down
// script stops keepalived when that server fails.
import { isLoopback } from '../../core/net/cidr.ts';
import type { DirectorConfig, RealServerConfig, VirtualServerConfig } from '../keepalived/config-model.ts';
import { findLastStatement, getCommandProgram, stripShell } from '../keepalived/statements.ts';

/** A real server that is presumably the director itself. */
export interface LocalServer {
  readonly service: VirtualServerConfig;
  readonly server: RealServerConfig;
  /** The device of the VRRP instance that has the service's VIP. */
  readonly device: string | undefined;
  /** The command of `notify_down`, and the program that it runs. */
  readonly command: string;
  readonly program: string;
}

/** Lists the single real servers that have a `notify_down` script, and health checks that a web server can pass. */
export function findLocalServers({ services, instances }: DirectorConfig): readonly LocalServer[] {
  return services.flatMap((service) => {
    const [server, other] = service.realServers;
    const instance = instances.find(({ vips }) => vips.some(({ address }) => address.text === service.vip.text));
    if (!server || other || !instance || service.protocol !== 'tcp') return [];
    const command = findLastStatement(server.statement.block ?? [], 'notify_down')?.tokens[1];
    const canPass = server.checkers.every((c) => c.kind === 'tcp' && (c.port ?? server.port) === server.port);
    // With unicast, the director's address comes from the instance.
    const isOwn = isLoopback(server.address) || instance.source?.text === server.address.text;
    const isElsewhere = (instance.source ?? instance.peers[0]) && !isOwn;
    if (command === undefined || server.checkers.length === 0 || !canPass || isElsewhere) return [];
    return { service, server, device: instance.device, command, program: getCommandProgram(stripShell(command)) };
  });
}
