import { posix } from 'node:path';
import { shellCommand } from '../../core/util/shell.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import type { RoutingProgram } from '../program.ts';
import { readBirdHints } from './hints.ts';
import { BIRD_CONF } from './parser.ts';

/** The socket on which birdc expects BIRD. */
const CONTROL_SOCKET = '/run/bird/bird.ctl';

export const bird: RoutingProgram = {
  name: 'bird',
  title: 'BIRD',
  role: 'router',
  fileName: 'bird.conf',
  recognizes: (text) =>
    /^\s*(router id [^\n;]+;|(protocol|template) (bgp|ospf|device|kernel|direct|static)\b[\w\s'-]*\{)/m.test(text),
  path: BIRD_CONF,
  packages: ['bird2'],
  process: 'bird',
  inspectCommand: ['birdc', 'show', 'protocols'],
  read: readBirdHints,
  configure(_lab, _node, file) {
    // BIRD opens its log files as it parses the configuration.
    const logs = [...readFileText(file).matchAll(/^\s*(?:log|mrtdump)\s+"(\/(?!dev\/)[\w./-]+)"/gm)];
    const folders = logs.map(([, path = '']) => [posix.join(posix.dirname(path), '.keep'), '']);
    const command = shellCommand('mkdir -p "$1"; exec bird -f -c "$2"', posix.dirname(CONTROL_SOCKET), BIRD_CONF);
    return {
      capabilities: ['NET_BIND_SERVICE'],
      files: { ...Object.fromEntries(folders), [BIRD_CONF]: file },
      checks: [{ program: 'BIRD', file: BIRD_CONF, command: ['bird', '-p', '-c', BIRD_CONF] }],
      programs: { bird: { command, ready: [CONTROL_SOCKET], after: [], configPaths: [BIRD_CONF] } },
    };
  },
};
