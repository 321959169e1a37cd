import { LABEL } from '../../core/model/docker-labels.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import { EMPTY_NODE_CONFIG } from '../base/node-config.ts';
import { type AppDefinition, getListenCondition } from './app.ts';

const MYSQL_PROGRAM = 'mariadbd';

/** A MariaDB server that identifies itself as @@report_host; its account is `lab`, without a password. */
export const mysqlApp: AppDefinition = {
  transports: ['tcp'],
  portKind: 'mysql',
  program: MYSQL_PROGRAM,
  image: (parent) => ({ name: 'mariadb', parent, labels: { [LABEL.software]: '/lab/versions' } }),
  buildConfig(node, [first]) {
    const port = first?.port ?? 0;
    return {
      ...EMPTY_NODE_CONFIG,
      // MariaDB drops root, and its folders belong to the user that it switches to.
      // Faults need KILL to signal processes that have dropped root.
      capabilities: ['CHOWN', 'KILL', 'SETGID', 'SETUID'],
      programs: {
        [MYSQL_PROGRAM]: {
          command: ['mariadbd', '--defaults-file=/etc/mysql/lab.cnf', `--port=${port}`, `--report-host=${node.name}`],
          ready: [getListenCondition(mysqlApp, port)],
          after: [],
        },
      },
    };
  },
  portLimits: [{ singlePortKind: 'mysql', label: 'one database, on one port' }],
  startTimeoutMs: 30_000,
  // On a new connection, only the banner is read.
  client: { requestArgs: ['-l'], probeMode: 'raw' },
  identifiesServer: false,
  clientClosesEarly: true,
  // A single MariaDB client session.
  countPersistentFlows: () => 1,
  buildPersistentCommand: ({ vip, port }, kind, n) => scriptCommand('hold-mysql', vip, String(port), kind, String(n)),
  buildLargeCommand: ({ vip, port }, ...options) =>
    scriptCommand('query-mysql', vip, ...[port, ...options].map(String)),
};
