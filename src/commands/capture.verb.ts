import { count, one, several, text, verb } from './verb.ts';

export const capture = verb({
  name: 'capture',
  summary: 'Capture packets and print them or write them to a pcap file',
  arguments: {
    lab: one('<lab>', 'Name of a running lab', 'running lab'),
    where: one(
      '<where>',
      'Node, segment, or NODE:DEVICE (DEVICE is an interface, a segment, tunl0, bond1, ...)',
      'place',
    ),
    filter: several('[filter...]', 'Filter expression in tcpdump syntax (default: all packets)'),
  },
  flags: {
    write: text('-w, --write <file>', 'Write pcap to a file (- for stdout)', 'file'),
    count: count('-c, --count <n>', 'Stop after n packets'),
  },
  passThrough: true,
  examples: [
    'lab capture fnat-keepalived lb1:eth0 vrrp',
    'lab capture -w - tun-one-arm lan | wireshark -k -i -',
    'lab capture -w rs1.pcap -c 100 tun-one-arm rs1:tunl0 tcp port 80',
  ],
  run: async (args, options) => (await import('./capture.ts')).capture(args.lab, args.where, args.filter, options),
});
