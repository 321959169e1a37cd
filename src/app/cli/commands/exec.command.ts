import { defineCommand, requiredArgument, variadicArgument } from '../define-command.ts';

const nodeArguments = {
  lab: requiredArgument('<lab>', 'Name of a running lab', 'running lab'),
  node: requiredArgument('<node>', 'Node name', 'node'),
};

export const execCommand = defineCommand({
  name: 'exec',
  summary: 'Run a command in a node or its guest kernel (control characters in the output are not filtered)',
  arguments: { ...nodeArguments, command: variadicArgument('<command...>', 'Command to run (after --)', 'command') },
  flags: {},
  passThrough: true,
  examples: [
    'lab exec fnat-keepalived lb1 -- ipvsadm -Ln',
    'lab exec fnat-keepalived client -- curl 192.168.100.254',
    'lab exec fnat-keepalived rs1 -- svc stop nginx',
  ],
  run: async (args) => (await import('./exec.ts')).runExec(args.lab, args.node, args.command),
});

export const interactiveShellCommand = defineCommand({
  name: 'shell',
  summary: 'Open a shell in a node or its guest kernel (control characters in the output are not filtered)',
  arguments: nodeArguments,
  flags: {},
  examples: ['lab shell fnat-keepalived lb1'],
  run: async (args) => (await import('./exec.ts')).runExec(args.lab, args.node, ['bash', '-i']),
});
