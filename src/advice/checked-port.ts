import type { CheckerKind } from '../import/conf.ts';
import type { LintRule } from './rule.ts';

/** Checkers that connect to a port. */
const CONNECTS: readonly CheckerKind[] = ['tcp', 'http', 'ssl', 'udp', 'dns'];

export const checkedPort: LintRule = {
  id: 'health-port-zero',
  title: 'a health check on port 0',
  why: 'A check without connect_port uses the port on the real_server line. If that is missing or 0, it connects to port 0, where nothing listens. The real server is removed even though it would receive traffic on the service port. *Evidence:* keepalived 2.3.3 lists such a check with `Dest = [10.20.0.2]:0`.',
  instead: 'Add the port to the real_server line, or set connect_port on a separate line in the check.',
  find: ({ confs }) =>
    [...confs].flatMap(([node, { services }]) =>
      services.flatMap(({ reals }) =>
        reals.flatMap(({ address, written = 0, checkers }) =>
          checkers
            .filter(({ kind, port = written }) => CONNECTS.includes(kind) && port === 0)
            .map(({ at: { place } }) => ({
              at: { place },
              message: `${node} checks ${address.text} on port 0, where nothing listens, and removes it from the table: neither real_server nor the check specifies a port`,
            })),
        ),
      ),
    ),
};
