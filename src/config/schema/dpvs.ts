import * as z from 'zod';
import { PORT_BACKENDS, PROXY_VERSIONS, UOA_MODES } from '../../core/model/keywords.ts';
import { parseAddress, parseSubnet } from '../../core/net/cidr.ts';
import {
  addressSchema,
  booleanSchema,
  durationSchema,
  enumSchema,
  expecting,
  integerSchema,
  nodeNameSchema,
  pathSchema,
  stringSchema,
} from './primitives.ts';

const accessListSchema = (description: string) =>
  z
    .array(
      stringSchema(
        'an address, or a subnet such as 10.0.0.0/24',
        'A client address or network',
        (v) => (parseAddress(v) ?? parseSubnet(v)) !== undefined,
      ),
      expecting('a list of addresses and subnets'),
    )
    .min(1, { error: 'expected at least one address or subnet' })
    .meta({ description })
    .optional();

/** The keys of a service that only DPVS supports. */
export const dpvsServiceKeys = {
  synproxy: booleanSchema(
    'DPVS completes the TCP handshake with the client before it connects to a real server (syn_proxy; no effect on UDP)',
  ).optional(),
  proxy_protocol: enumSchema(
    "DPVS sends the client's address in a PROXY protocol header instead of TOA or UOA (fnat; v1 needs TCP)",
    PROXY_VERSIONS,
  ).optional(),
  allow: accessListSchema('DPVS ignores all clients except these addresses and subnets'),
  deny: accessListSchema('DPVS ignores these client addresses and subnets, even if they are allowed'),
  established_timeout: durationSchema(
    'DPVS ends a TCP connection that has been idle for this long (establish_timeout)',
    '1s',
    '60m',
    '1s',
  ).optional(),
  expire_quiescent: booleanSchema(
    'DPVS ends a connection once its real server has weight 0 or was removed (expire_quiescent_conn)',
  ).optional(),
  passive_health: booleanSchema(
    "DPVS sets a real server's weight to 0 for a while when a client's connection to it fails (--dest-check)",
  ).optional(),
};

/** The keys of a node that only a DPVS director supports. */
export const dpvsNodeKeys = {
  workers: integerSchema('Number of forwarding threads on a DPVS director (default 1)', 1, 16).optional(),
  ports: enumSchema(
    "How a DPVS director accesses its NICs: through packet sockets on the engine's kernel (`af_packet`, the default), or exclusively as virtio NICs of a virtual machine (`virtio`)",
    PORT_BACKENDS,
  ).optional(),
  port_names: z
    .record(
      nodeNameSchema('A segment'),
      stringSchema('a name such as dpdk1', 'Port name', () => true, /^[A-Za-z][\w.-]{0,10}$/),
      expecting('port names by segment: { lan: dpdk1 }'),
    )
    .meta({
      description:
        'DPVS port names by segment (default: NAME for an interface named NAME.kni, otherwise dpdk0, dpdk1 and so on)',
    })
    .optional(),
  kni: z
    .array(addressSchema("A kernel address on one of the DPVS director's segments"), expecting('a list of addresses'))
    .min(1, { error: 'expected at least one address' })
    .meta({
      description:
        'Kernel addresses on KNI devices (such as dpdk0.kni), for programs that run alongside DPVS (dpvs only; requires `ports: virtio`, or /dev/vhost-net on the engine host)',
    })
    .optional(),
  uoa: enumSchema(
    "How DPVS passes the client's address with UDP: as an IPv4 option (`ipo`, the default), or in IP protocol 248 (`opp`), which only real servers with `app: toa` read",
    UOA_MODES,
  ).optional(),
  dpvs_conf: pathSchema(
    'Your dpvs.conf. Settings that depend on the hardware are overridden, and the verdict lists them',
  ).optional(),
};
