import type { CheckerKind } from '../../keepalived/config-model.ts';
import type { LintRule } from '../rule.ts';

/** Checkers that connect to a port. */
const PORT_CHECKERS: readonly CheckerKind[] = ['tcp', 'http', 'ssl', 'udp', 'dns'];

export const healthPortZeroRule: LintRule = {
  id: 'health-port-zero',
  title: 'a health check on port 0',
  reason:
    'A check without connect_port uses the port on the real_server line. If that is missing or 0, it connects to port 0, where nothing listens. The real server is removed even though it would receive traffic on the service port. *Evidence:* keepalived 2.3.3 lists such a check with `Dest = [10.20.0.2]:0`.',
  fix: 'Add the port to the real_server line, or set connect_port on a separate line in the check.',
  find: ({ configs }) =>
    [...configs].flatMap(([node, { services }]) =>
      services.flatMap(({ realServers }) =>
        realServers.flatMap(({ address, declaredPort = 0, checkers }) =>
          checkers
            .filter(({ kind, port = declaredPort }) => PORT_CHECKERS.includes(kind) && port === 0)
            .map(({ statement: { location } }) => ({
              location: { configLine: location },
              message: `${node} checks ${address.text} on port 0, where nothing listens, and removes it from the table: neither real_server nor the check specifies a port`,
            })),
        ),
      ),
    ),
};
