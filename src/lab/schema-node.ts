import * as z from 'zod';
import { DEVICES, DRIVERS, KERNEL_CHOICES, NEEDS, NODE_KINDS, PORTS, SERVED_PROTOCOLS } from '../model/words.ts';
import { parseAddress, parseSubnet } from '../net/cidr.ts';
import {
  address,
  addresses,
  mapping,
  mtu,
  nodeName,
  oneOf,
  oneOrMore,
  PLACED,
  path,
  placed,
  text,
  whole,
  yes,
} from './schema-words.ts';

/** Text without control characters: sysctl.conf has one line per setting. */
const PRINTABLE = /^[^\p{Cc}]*$/u;

const onSegment = z
  .union(
    [
      z.literal('none'),
      placed('address'),
      z.array(placed('address')).min(1, { error: 'expected at least one address, or none' }),
    ],
    {
      error: `expected ${PLACED}, a list of these, or none`,
    },
  )
  .meta({
    description:
      "The node's address on this segment, a list of addresses, or `none` for an interface without an address",
  });

/** Accepts the interface names found on real machines, such as ens192, enP4p1s0 and bond0.100. */
const cardName = (description: string) => text(CARD_NAME, description, () => true, /^[A-Za-z][A-Za-z0-9_.-]{0,14}$/);
const CARD_NAME = 'a name of at most 15 letters, digits, dots, hyphens and underscores, such as ens192';

const names = z
  .record(nodeName('A segment'), cardName('Interface name'), mapping('interface names by segment: { lan: ens192 }'))
  .meta({ description: 'Interface names by segment (default eth0, eth1 and so on)' });

const cards = z
  .array(
    z.strictObject(
      {
        on: nodeName('The segment that the interface is connected to'),
        address: addresses('Interface addresses').optional(),
        name: cardName('Interface name (default eth0, eth1 and so on)').optional(),
        mtu: mtu("Interface MTU, if smaller than the segment's").optional(),
      },
      mapping('an interface: { on: SEGMENT, address: ADDRESS }'),
    ),
    mapping('a list of interfaces'),
  )
  .meta({ description: 'Additional interfaces, for a node with more than one on the same segment' });

const tunnel = (kind: string) =>
  z
    .strictObject(
      { local: address('Local address of the tunnel'), remote: address('Remote address of the tunnel') },
      mapping('a tunnel: { local: ADDRESS, remote: ADDRESS }'),
    )
    .meta({ description: `${kind} tunnel between two addresses` })
    .optional();

const device = z
  .strictObject(
    {
      bond: z
        .union([z.literal(0), z.literal(1), z.literal(4)], { error: 'expected a bonding mode: 0, 1 or 4' })
        .meta({ description: 'A bond in this mode: 0 (round-robin), 1 (active-backup) or 4 (LACP)' })
        .optional(),
      vlan: whole('A VLAN with this id (802.1Q)', 1, 4094).optional(),
      bridge: z.literal(true, { error: 'expected true' }).meta({ description: 'A bridge' }).optional(),
      gre: tunnel('GRE'),
      ipip: tunnel('IP-in-IP'),
      over: oneOrMore(
        text('a segment or a device of the node', 'The lower device, or devices', (v) => v !== ''),
        'a segment or a device of the node',
        'The lower device, or devices',
      ).optional(),
      address: addresses('Device addresses').optional(),
      mtu: mtu('Device MTU, if smaller than that of the lower devices').optional(),
    },
    mapping('a device: { bond: 4, over: [SEGMENT, SEGMENT], address: ADDRESS }'),
  )
  .refine((d) => DEVICES.filter((kind) => d[kind] !== undefined).length === 1, {
    error: `expected exactly one of ${DEVICES.join(', ')}`,
  })
  .meta({
    description: 'A virtual network device',
    examples: [
      { bond: 4, over: ['lan1', 'lan2'], address: '10.0.0.1' },
      { vlan: 100, over: 'lan', address: '10.1.0.1' },
    ],
  });

/** A list of required kernel features. */
export function needs(description: string) {
  return z
    .array(oneOf('A kernel feature', NEEDS), mapping('a list such as [netfilter, sctp]'))
    .min(1, { error: `expected at least one of ${NEEDS.join(', ')}` })
    .meta({ description });
}

/** An entry of the `nodes` section. */
export const node = z
  .object(
    {
      kind: oneOf('Role of the node', NODE_KINDS),
      kernel: oneOf('Kernel that provides the network stack (default: the lab setting)', KERNEL_CHOICES).optional(),
      needs: needs(
        "Kernel features required in addition to the lab's: `netfilter` (iptables, nftables and their modules), `sctp`, `processes` (process events, for keepalived's `track_process`). `kernel: auto` picks a kernel that has them",
      ).optional(),
      driver: oneOf('Load balancer that the director runs (default: the lab setting)', DRIVERS).optional(),
      workers: whole('Number of forwarding threads on a DPVS director (default 1)', 1, 16).optional(),
      ports: oneOf(
        "How a DPVS director accesses its NICs: through packet sockets on the engine's kernel (`af_packet`, the default), or exclusively as virtio NICs of a virtual machine (`virtio`)",
        PORTS,
      ).optional(),
      interfaces: cards.optional(),
      interface_names: names.optional(),
      devices: z
        .record(
          text(
            'a name of at most 15 lower-case letters, digits, dots and hyphens',
            'A device',
            () => true,
            /^[a-z][a-z0-9.-]{0,14}$/,
          ),
          device,
          mapping('devices by name: { bond1: { bond: 4, over: [...] } }'),
        )
        .meta({ description: 'Bonds, VLANs, bridges and tunnels of the node' })
        .optional(),
      routes: z
        .record(
          text(
            'default, or a subnet such as 10.0.0.0/8',
            'The destination',
            (v) => v === 'default' || parseSubnet(v) !== undefined || parseAddress(v) !== undefined,
          ),
          text('a gateway address, a segment, a device, or blackhole', 'The next hop or device', (v) => v !== ''),
          mapping('routes: { default: 192.168.100.1 }'),
        )
        .meta({ description: 'Static routes. Each maps a destination to a gateway, segment, device or `blackhole`' })
        .optional(),
      lips: z
        .array(
          address('A local address (LIP) for Full-NAT, on a segment of the director'),
          mapping('a list of addresses'),
        )
        .min(1, { error: 'expected at least one address' })
        .meta({
          description: 'Local addresses (LIPs): the source addresses of this director towards real servers in Full-NAT',
        })
        .optional(),
      kni: z
        .array(address("A kernel address on one of the DPVS director's segments"), mapping('a list of addresses'))
        .min(1, { error: 'expected at least one address' })
        .meta({
          description:
            'Kernel addresses on KNI devices (such as dpdk0.kni), for programs that run alongside DPVS (dpvs only; requires `ports: virtio`, or /dev/vhost-net on the engine host)',
        })
        .optional(),
      sysctls: z
        .record(
          text('a sysctl under net., such as net.ipv4.ip_forward', 'A sysctl of the node', (v) =>
            /^net([./][\w-]+)+$/.test(v),
          ),
          z.union(
            [z.string().regex(PRINTABLE, mapping('a number, or text on one line')), z.int()],
            mapping('a number, or text on one line'),
          ),
          mapping('sysctl names, each with its value'),
        )
        .meta({ description: 'Network sysctls, applied before services start' })
        .optional(),
      serve: z
        .array(
          text(
            'a port such as 80/tcp, 80/udp, 443/tls or 53/dns',
            'A port',
            (v) => Number.parseInt(v, 10) <= 65535,
            new RegExp(`^[1-9]\\d{0,4}/(${SERVED_PROTOCOLS.join('|')})$`),
          ),
          mapping('a list of ports'),
        )
        .meta({ description: 'Ports that the node serves, in addition to those of its services' })
        .optional(),
      manual: yes(
        'Skip automatic service setup (IPVS table, VIPs, sysctls, tunnels) and leave it to your setup script',
      ).optional(),
      setup: path(
        'Your shell script; it runs after the node’s addresses are set and before its services start',
      ).optional(),
      keepalived: path('Your keepalived.conf, used unchanged in place of the generated one').optional(),
      files: z
        .record(
          text('an absolute path in the node', 'A path', (v) => v.startsWith('/')),
          path('File'),
          mapping('files: { /root/rs.sh: ./rs.sh }'),
        )
        .meta({ description: 'Files to copy into the node, keyed by target path' })
        .optional(),
    },
    mapping('a node: { kind: ..., SEGMENT: ADDRESS }'),
  )
  .catchall(onSegment)
  .meta({
    description: 'A node. In addition to the keys below, add `SEGMENT: ADDRESS` for each segment it is connected to',
    examples: [{ kind: 'realserver', lan: '192.168.100.2', routes: { default: '192.168.100.1' } }],
  });
