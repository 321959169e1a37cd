import { shellCommand } from '../../core/util/shell.ts';
import { createCommandReloader } from '../common/reloader.ts';
import type { TableManager } from '../program.ts';
import { readLdirectordConfig } from './read.ts';

const NAME = 'ldirectord';
const CONF = '/etc/ha.d/ldirectord.cf';
const READY_FILE = '/run/ldirectord.ready';

/**
 * Only `-d` keeps it in the foreground without a change to its file. It then writes no PID file, which `ldirectord status` needs.
 * An instance that is given a path looks for another PID file, so it does not mistake itself for a running one.
 * Its HTTPS check verifies the issuer of a certificate, which for the lab's servers is the lab.
 */
const START_COMMAND = shellCommand(
  `echo $$ > /run/ldirectord.ldirectord.pid; \
  export SSL_CERT_FILE=/lab/tls/cert.pem; \
  log=/run/ldirectord.fifo; rm -f $log; mkfifo $log; \
  sed -u -e '/^DEBUG/d' -e "/virtual server/w $2" < $log & \
  exec ldirectord -d "$1" start 2> $log`,
  CONF,
  READY_FILE,
);

export const ldirectord: TableManager = {
  name: NAME,
  role: 'director',
  fileName: 'ldirectord.cf',
  recognizes: (text) => /^virtual6?[ \t]*=/m.test(text) && !text.startsWith('#!'),
  path: CONF,
  otherPaths: ['/etc/ha.d/conf/ldirectord.cf', '/etc/ldirectord.cf'],
  readTable: readLdirectordConfig,
  // Debian's package lacks the dependencies for its start, for the names of protocols and for HTTP over IPv6.
  packages: [NAME, 'perl-doc', 'netbase', 'libnet-inet6glue-perl'],
  reloader: createCommandReloader(NAME, shellCommand('pkill -HUP -ox "$1"', NAME)),
  configure: (file) => ({
    files: { [CONF]: file },
    // Every command reads the file first. This one does nothing else to an instance that is not running.
    checks: [{ program: NAME, file: CONF, command: [NAME, '-d', CONF, 'stop'] }],
    programs: {
      [NAME]: { command: START_COMMAND, ready: [READY_FILE], after: [], configPaths: [CONF] },
    },
  }),
};
