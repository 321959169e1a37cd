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
  summary: 'Create a lab from keepalived.conf files or ipvsadm rules',
  arguments: {
    confs: variadicArgument('<confs...>', 'One keepalived.conf per director, or the output of ipvsadm-save -n', 'file'),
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
    'lab import rules.ipvsadm --dir ./mine',
  ],
  run: async ({ confs }, options) => (await import('./import.ts')).runImport(confs, options),
});
