import { one, several, verb } from './verb.ts';

const node = {
  lab: one('<lab>', 'Name of a running lab', 'running lab'),
  node: one('<node>', 'Node name', 'node'),
};

export const exec = verb({
  name: 'exec',
  summary: 'Run a command in a node or its guest kernel (control characters in the output are not filtered)',
  arguments: { ...node, command: several('<command...>', 'Command to run (after --)', 'command') },
  flags: {},
  passThrough: true,
  examples: [
    'lab exec fnat-keepalived lb1 -- ipvsadm -Ln',
    'lab exec fnat-keepalived client -- curl 192.168.100.254',
    'lab exec fnat-keepalived rs1 -- svc stop nginx',
  ],
  run: async (args) => (await import('./exec.ts')).exec(args.lab, args.node, args.command),
});

export const shell = verb({
  name: 'shell',
  summary: 'Open a shell in a node or its guest kernel (control characters in the output are not filtered)',
  arguments: node,
  flags: {},
  examples: ['lab shell fnat-keepalived lb1'],
  run: async (args) => (await import('./exec.ts')).exec(args.lab, args.node, ['bash', '-i']),
});
