import { defineCommand, requiredArgument, variadicArgument } from '../define-command.ts';

export const portForwardCommand = defineCommand({
  name: 'port-forward',
  summary: "Make TCP services reachable on this machine's loopback address",
  arguments: {
    lab: requiredArgument('<lab>', 'Name of a running lab', 'running lab'),
    services: variadicArgument(
      '[services...]',
      '[LOCAL_PORT:]SERVICE or [LOCAL_PORT:]ADDRESS:PORT (default: the first TCP service, on a free port)',
      'service',
    ),
  },
  flags: {},
  notes: ["Connections reach the VIP from the lab's client, also with a remote engine. Press Ctrl-C to stop."],
  examples: [
    'lab port-forward fnat-keepalived',
    'lab port-forward fnat-keepalived 8080:web',
    'lab port-forward haproxy-keepalived 8080:10.60.0.100:80',
  ],
  run: async ({ lab, services }) => (await import('./port-forward.ts')).runPortForward(lab, services),
});
