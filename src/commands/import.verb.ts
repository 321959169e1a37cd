import { common, required, several, text, verb } from './verb.ts';

export const importVerb = verb({
  name: 'import',
  summary: 'Create a lab from keepalived.conf files or ipvsadm rules',
  arguments: {
    confs: several('<confs...>', 'One keepalived.conf per director, or the output of ipvsadm-save -n', 'file'),
  },
  flags: {
    dir: required('--dir <dir>', 'Output folder (must not already contain a lab.yaml)', 'folder'),
    role: text('--role <confs>', 'Comma-separated config files in role order, such as master.conf,backup.conf'),
    facts: text(
      '--facts <dir>',
      'Folder with the output of ip addr, ip route and iptables-save from each host',
      'folder',
    ),
    allowOutside: common.allowOutside(),
  },
  examples: [
    'lab import /etc/keepalived/keepalived.conf --dir ./mine',
    'lab import a.conf b.conf --role b.conf,a.conf --facts ./machines --dir ./mine',
    'lab import rules.ipvsadm --dir ./mine',
  ],
  run: async ({ confs }, options) => (await import('./import.ts')).importConfs(confs, options),
});
