import { countFlag, defineCommand, requiredArgument, stringFlag, variadicArgument } from '../define-command.ts';

export const captureCommand = defineCommand({
  name: 'capture',
  summary: 'Capture packets and print them or write them to a pcap file',
  arguments: {
    lab: requiredArgument('<lab>', 'Name of a running lab', 'running lab'),
    where: requiredArgument(
      '<where>',
      'Node, segment, or NODE:DEVICE (DEVICE is an interface, a segment, tunl0, bond1, ...)',
      'capture-point',
    ),
    filter: variadicArgument('[filter...]', 'Filter expression in tcpdump syntax (default: all packets)'),
  },
  flags: {
    write: stringFlag('-w, --write <file>', 'Write pcap to a file (- for stdout)', 'file'),
    count: countFlag('-c, --count <n>', 'Stop after n packets'),
  },
  passThrough: true,
  examples: [
    'lab capture fnat-keepalived lb1:eth0 vrrp',
    'lab capture -w - tun-one-arm lan | wireshark -k -i -',
    'lab capture -w rs1.pcap -c 100 tun-one-arm rs1:tunl0 tcp port 80',
  ],
  run: async (args, options) => (await import('./capture.ts')).runCapture(args.lab, args.where, args.filter, options),
});
