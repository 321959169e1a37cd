import type { CheckerKind } from '../import/conf.ts';
import type { Rule } from './rule.ts';

/** Checkers that connect to a port. */
const CONNECTS: readonly CheckerKind[] = ['tcp', 'http', 'ssl', 'udp', 'dns'];

export const checkedPort: Rule = {
  id: 'health-port-zero',
  title: 'a health check of port 0',
  why: 'A check without connect_port connects to the port that stands beside the real_server’s address. If there is none, or 0, it connects to port 0, which nothing serves: the real server is taken out, although packets would reach it at the service’s port. *Evidence:* keepalived 2.3.3 lists such a check with `Dest = [10.20.0.2]:0`.',
  instead: 'Write the port beside the real_server’s address, or as connect_port in the check, on a line of its own.',
  find: ({ confs }) =>
    [...confs].flatMap(([node, { services }]) =>
      services.flatMap(({ reals }) =>
        reals.flatMap(({ address, written = 0, checkers }) =>
          checkers
            .filter(({ kind, port = written }) => CONNECTS.includes(kind) && port === 0)
            .map(({ at: { place } }) => ({
              at: { place },
              message: `${node} checks ${address.text} at port 0, where nothing listens, and takes it out of the table: neither its real_server nor the check says a port`,
            })),
        ),
      ),
    ),
};
