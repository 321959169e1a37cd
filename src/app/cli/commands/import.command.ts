import {
  commonFlags,
  defineCommand,
  repeatableFlag,
  requiredFlag,
  stringFlag,
  variadicArgument,
} from '../define-command.ts';

export const importCommand = defineCommand({
  name: 'import',
  summary: 'Write a lab file for your keepalived.conf, haproxy.cfg, nginx.conf or ipvsadm rules',
  arguments: {
    confs: variadicArgument(
      '<confs...>',
      "Each director's keepalived.conf and the files of its proxy, or ipvsadm rules",
      'file',
    ),
  },
  flags: {
    dir: requiredFlag('--dir <dir>', 'Output folder (must not already contain a lab.yaml)', 'folder'),
    role: stringFlag('--role <confs>', 'Comma-separated config files in role order, such as master.conf,backup.conf'),
    facts: stringFlag(
      '--facts <dir>',
      'Folder with the output of ip addr, ip route and iptables-save from each host',
      'folder',
    ),
    env: repeatableFlag(
      '--env <[conf:]name=value>',
      'Value of an environment variable that a config file reads',
      (input) => {
        const [, file, name, value] = /^(?:([^=]+):)?(\w+)=(.*)$/.exec(input) ?? [];
        return name === undefined || value === undefined
          ? 'expected NAME=VALUE or FILE:NAME=VALUE'
          : { file, name, value };
      },
    ),
    allowOutside: commonFlags.allowOutside(),
  },
  examples: [
    'lab import /etc/keepalived/keepalived.conf --dir ./mine',
    'lab import a.conf b.conf --role b.conf,a.conf --facts ./machines --dir ./mine',
    'lab import lb1/keepalived.conf lb2/keepalived.conf haproxy.cfg --dir ./mine',
    'lab import rules.ipvsadm --dir ./mine',
  ],
  run: async ({ confs }, options) => (await import('./import.ts')).runImport(confs, options),
});
