import * as z from 'zod';
import { parseEntry } from '../drivers/entry.ts';
import { ADVICE, DRIVERS, KERNEL_CHOICES } from '../model/words.ts';
import { bgp } from './schema-bgp.ts';
import { needs, node } from './schema-node.ts';
import { ospf } from './schema-ospf.ts';
import { service, snat, timeouts } from './schema-service.ts';
import { step } from './schema-step.ts';
import { vrrp } from './schema-vrrp.ts';
import { freeName, mapping, mtu, network, nodeName, oneOf, text } from './schema-words.ts';

/** The ways to write a segment's subnets, either directly or under `subnet`. */
const subnets = [
  z.literal('none'),
  network('Subnet of the segment'),
  z.array(network('A subnet')).min(1, { error: 'expected at least one subnet, or none' }),
] as const;
const SUBNETS = 'a subnet such as 192.168.100.0/24, a list of subnets, or none for a segment without addresses';

const segment = z.union(
  [
    ...subnets,
    z.strictObject(
      {
        subnet: z
          .union(subnets, { error: `expected ${SUBNETS}` })
          .meta({ description: 'A subnet, a list of subnets, or `none`' }),
        mtu: mtu('Size of the largest IP packet in bytes (default 1500)').optional(),
      },
      mapping('a segment: { subnet: SUBNET, mtu: 9000 }'),
    ),
  ],
  { error: `expected ${SUBNETS}; or a mapping with an MTU: { subnet: 192.168.100.0/24, mtu: 9000 }` },
);

const QEMU = '6.1, 6.12 or "5.10" (quoted), or a folder containing bzImage and lib/modules';

const kernel = z
  .union(
    [
      z.enum(KERNEL_CHOICES),
      z.strictObject({
        qemu: z
          .union([z.literal(6.1), z.literal(6.12), z.string().min(1)], { error: `expected ${QEMU}` })
          .meta({ description: `A Debian kernel version or a custom kernel: ${QEMU}` }),
      }),
    ],
    { error: `expected one of ${KERNEL_CHOICES.join(', ')}; or { qemu: VERSION } with ${QEMU}` },
  )
  .meta({
    description:
      'Kernel for nodes that may need a guest kernel (default auto): `auto`, `host`, `uml`, `qemu`, or `{ qemu: VERSION }`, where VERSION is a Debian kernel (6.1, 6.12 or "5.10") or a folder containing bzImage and lib/modules',
  });

/** A custom build or a Debian package version. Versions must be strings, because YAML would read 10.10 as 10.1. */
const program = (description: string, version: string) =>
  text(
    `a path relative to the lab file, or a quoted version from a Debian release ("${version}")`,
    description,
    (v) => v !== '',
  ).optional();

const builds = z.strictObject(
  {
    keepalived: program('The keepalived binary for IPVS directors, or its build or install folder', '2.2.7'),
    frr: program('The folder in which FRR was built or installed, for nodes that run OSPF or BGP', '10.3'),
  },
  mapping('replacements for the bundled programs: { keepalived: ./build/keepalived, frr: "10.3" }'),
);

const reason = text(
  'a short explanation',
  'Why the rule does not apply to this lab',
  (v) => v.trim() !== '',
).optional();

/** Lint rules that the lab suppresses. */
const advice = z.strictObject(
  Object.fromEntries(ADVICE.map((id) => [id, reason])) as Record<(typeof ADVICE)[number], typeof reason>,
  mapping('lint rules, each with a reason to suppress it: { equal-priorities: "the first master keeps the role" }'),
);

/**
 * The lab file schema: the single source for the types, parser, JSON Schema and reference. Every leaf defines its error
 * message.
 */
export const labFile = z
  .strictObject(
    {
      lab: text(
        'a name of at most 41 lower-case letters, digits and hyphens that begins with a letter',
        'The lab’s name',
        () => true,
        /^[a-z][a-z0-9-]{0,40}$/,
      ),
      source: z.string(mapping('a string')).meta({ description: 'Source of the topology' }).optional(),
      kernel: kernel.optional(),
      builds: builds.meta({ description: 'Replacements for the programs bundled in the images' }).optional(),
      needs: needs('Kernel features that every director requires; see the node key of the same name').optional(),
      driver: oneOf(`Load balancer that the directors run (default ${DRIVERS[0]})`, DRIVERS).optional(),
      segments: z
        .record(nodeName('A segment'), segment, mapping('segments with their subnets: { lan: 192.168.100.0/24 }'))
        .meta({
          description:
            'Layer-2 networks of the lab. Each is a subnet, a list of subnets, `none` (no addresses), or `{ subnet, mtu }`',
          examples: [{ wan: '10.0.0.0/24', lan: '192.168.100.0/24' }, { lan: { subnet: '10.0.0.0/24', mtu: 9000 } }],
        }),
      nodes: z.record(nodeName('A node'), node, mapping('nodes, each with its kind and addresses')).meta({
        description: 'The lab’s nodes',
        examples: [{ client: { kind: 'client', wan: '10.0.0.48' }, lb: { kind: 'director', wan: '10.0.0.1' } }],
      }),
      services: z
        .record(freeName('A service'), service, mapping('services by name'))
        .meta({ description: 'The virtual services' })
        .optional(),
      snat: z
        .record(freeName('A rule'), snat, mapping('SNAT rules by name'))
        .meta({ description: 'SNAT rules of the directors' })
        .optional(),
      timeouts: timeouts.optional(),
      untested: z
        .array(
          text(
            'a virtual service such as tcp 10.0.0.100:25, "tcp [fd00::100]:25", or fwm 7',
            'A service',
            (v) => parseEntry(v) !== undefined,
          ),
          mapping('a list of virtual services: [tcp 10.0.0.100:25, fwm 7]'),
        )
        .min(1, { error: 'expected at least one service' })
        .meta({
          description:
            'Additional virtual services in your custom configuration. The contract allows them in the table but does not test them',
        })
        .optional(),
      vrrp: z
        .record(freeName('An instance'), vrrp, mapping('VRRP instances by name'))
        .meta({ description: 'VRRP instances that fail VIPs over between directors' })
        .optional(),
      ospf: z
        .record(freeName('A domain'), ospf, mapping('OSPF domains by name'))
        .meta({ description: 'OSPF domains, in which all directors announce VIPs' })
        .optional(),
      bgp: z
        .record(freeName('A domain'), bgp, mapping('BGP domains by name'))
        .meta({ description: 'BGP domains, in which all directors announce VIPs' })
        .optional(),
      lint_ignore: advice
        .meta({ description: 'Lint rules to suppress, each with a reason (docs/advice.md)' })
        .optional(),
      scenario: z
        .array(step, mapping('a list of steps'))
        .meta({ description: 'Steps of `lab test` (default: the contract of every service)' })
        .optional(),
    },
    mapping('a lab: lab, segments, nodes'),
  )
  .meta({
    title: 'lvslab lab file',
    description: 'A load-balancer testbed: segments, nodes, services, VRRP, and the scenario to test.',
  });

/** A lab file that matches the schema. Its names and addresses have not been cross-checked yet. */
export type RawLab = z.infer<typeof labFile>;

/** Returns the lab file's JSON Schema (draft 2020-12), for editors. */
export function jsonSchema(): Record<string, unknown> {
  return z.toJSONSchema(labFile, { io: 'input' }) as Record<string, unknown>;
}

/** Keys that a node can have in addition to its segments. */
export const NODE_KEYS: readonly string[] = Object.keys(node.shape);
