import { modes } from '../modes/index.ts';
import { endpoint } from '../net/cidr.ts';
import type { LintRule } from './rule.ts';

export const mappedPort: LintRule = {
  id: 'mapped-port',
  title: 'port mapping in a mode that does not rewrite ports',
  why: 'In DR and TUN modes the director does not modify the packet, so it arrives with its original destination port. A real_server port that differs from the virtual_server port affects only health checks (ipvsadm(8), -r).',
  instead: 'Make the real server listen on the service port, or use NAT, which maps ports.',
  find: ({ confs }) =>
    [...confs].flatMap(([node, { services }]) =>
      services.flatMap(({ vip, port, reals }) =>
        reals
          .filter((real) => port !== 0 && real.port !== port && !modes[real.mode].mapsPorts)
          .map((real) => ({
            at: { place: real.at.place },
            message: `${node} forwards ${endpoint(vip.text, port)} to port ${real.port} of ${real.address.text} in ${real.mode.toUpperCase()} mode, which does not rewrite ports: packets arrive on port ${port}`,
          })),
      ),
    ),
};
