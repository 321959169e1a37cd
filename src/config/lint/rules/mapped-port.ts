import { modes } from '../../../core/modes/index.ts';
import { formatEndpoint } from '../../../core/net/cidr.ts';
import type { LintRule } from '../rule.ts';

export const mappedPortRule: LintRule = {
  id: 'mapped-port',
  title: 'port mapping in a mode that does not rewrite ports',
  reason:
    'In DR and TUN modes the director does not modify the packet, so it arrives with its original destination port. A real_server port that differs from the virtual_server port affects only health checks (ipvsadm(8), -r).',
  fix: 'Make the real server listen on the service port, or use NAT, which maps ports.',
  find: ({ configs }) =>
    [...configs].flatMap(([node, { services }]) =>
      services.flatMap(({ vip, port, realServers }) =>
        realServers
          .filter(
            (realServer) =>
              port !== 0 && (realServer.declaredPort || port) !== port && !modes[realServer.mode].mapsPorts,
          )
          .map((realServer) => ({
            location: { configLine: realServer.statement.location },
            message: `${node} forwards ${formatEndpoint(vip.text, port)} to port ${realServer.declaredPort} of ${realServer.address.text} in ${realServer.mode.toUpperCase()} mode, which does not rewrite ports: packets arrive on port ${port}`,
          })),
      ),
    ),
};
