import { createHash } from 'node:crypto';
import { pack } from 'tar-stream';
import { usageError } from '../../core/errors/failure.ts';
import { getFabricPortName } from '../../core/model/dpvs.ts';
import type { Lab } from '../../core/model/lab.ts';
import type { LabNode, UserFile } from '../../core/model/node.ts';
import { readFileSafely } from '../../core/util/safe-read.ts';
import type { NodeFile } from '../../nodes/base/node-config.ts';

/**
 * Bridges do not forward link-local frames by default. This bit lets LACP (01:80:c2:00:00:02) through on segments
 * without a subnet, which model a direct link.
 */
const LACP_FORWARD_MASK = 4;

/**
 * The batch refers to node network namespaces by file descriptor, starting at this one. Must match
 * images/node/src/nodectl/connect.c.
 */
const FIRST_NETNS_FD = 100;

/** A node to connect, with the token that identifies it to the fabric and the files to install, keyed by path. */
export interface WiringTarget {
  readonly node: LabNode;
  readonly token: string;
  readonly files: Readonly<Record<string, NodeFile>>;
}

/** Returns the names of a node's ports in the fabric: all of them, or those on the given segments. */
export function getFabricPorts({ name, interfaces }: LabNode, segments?: readonly string[]): readonly string[] {
  return interfaces.flatMap(({ segment }, i) =>
    !segments || segments.includes(segment) ? getFabricPortName(name, i) : [],
  );
}

/**
 * Returns the `ip -batch` input that creates bridges and veth pairs. `bridges` is false when nodes join a running
 * fabric. Each pair is created with its far end already in the node: no incomplete pair is ever in another namespace.
 */
export function buildLinkBatch(lab: Lab, targets: readonly WiringTarget[], { bridges }: { bridges: boolean }): string {
  const lines = bridges ? ['link set lo up', ...lab.segments.flatMap(({ name }) => buildBridgeCommands(name))] : [];
  // images/node/lib/cloud.sh has created the port of the API.
  for (const { name, cloud } of lab.segments) if (bridges && cloud) lines.push(`link set ${name}~ap master ${name}`);
  for (const [targetIndex, { node }] of targets.entries()) {
    for (const [i, iface] of node.interfaces.entries()) {
      const port = getFabricPortName(node.name, i);
      const segment = lab.segments.find((s) => s.name === iface.segment);
      const mtu = segment?.mtu === undefined ? '' : ` mtu ${segment.mtu}`;
      lines.push(
        `link add ${port}${mtu} type veth peer name ${iface.name} address ${iface.mac}${mtu} netns /proc/self/fd/${FIRST_NETNS_FD + targetIndex}`,
        `link set ${port} master ${iface.segment} up`,
      );
      if (segment?.subnets.length === 0)
        lines.push(`link set ${port} type bridge_slave group_fwd_mask ${LACP_FORWARD_MASK}`);
    }
  }
  return `${lines.join('\n')}\n`;
}

/** Returns the `ip -batch` lines that create a segment's bridge. */
export function buildBridgeCommands(segment: string): readonly string[] {
  // No snooping: VRRP's multicast must reach every port, as on a plain switch.
  return [
    `link add name ${segment} type bridge stp_state 0 forward_delay 0 mcast_snooping 0`,
    `link set dev ${segment} up promisc on`,
  ];
}

/** Creates all links of a lab (images/node/src/nodectl/connect.c). Reads the output of `buildWiringInput` on stdin. */
export const WIRING_COMMAND: readonly string[] = ['nodectl', 'connect'];

/** The line after which the wiring command prints the links. */
export const LINKS_SEPARATOR = '-- links';

/**
 * Builds the stdin of the wiring command. `maxBooting` nodes boot at once, and each has at least `timeoutMs` from its own
 * start.
 */
export async function buildWiringInput(
  lab: Lab,
  targets: readonly WiringTarget[],
  options: { readonly bridges: boolean; readonly timeoutMs: number; readonly maxBooting: number },
): Promise<Buffer> {
  const batch = Buffer.from(buildLinkBatch(lab, targets, options));
  const tars = await Promise.all(targets.map((t) => packFiles(t.files)));
  const ports = targets.flatMap(({ node }) => getFabricPorts(node));
  const lines = [
    [options.timeoutMs, options.maxBooting, targets.length, ports.length, batch.length].join(' '),
    ...targets.map(({ node, token }, i) => [node.name, token, tars[i]?.length].join(' ')),
    ...ports,
  ];
  return Buffer.concat([Buffer.from(`${lines.join('\n')}\n`), batch, ...tars]);
}

/** A node's init process cannot bypass permissions, so it can only install files that their owner can read. */
const OWNER_READ = 0o400;

/**
 * Packs files into a tar archive relative to the root. Generated scripts are executable, and user files keep their
 * mode.
 */
export async function packFiles(files: Readonly<Record<string, NodeFile>>): Promise<Buffer> {
  const tar = pack();
  for (const [path, file] of Object.entries(files)) {
    const name = path.slice(1);
    if (typeof file === 'string') tar.entry({ name, mode: path.endsWith('.sh') ? 0o755 : 0o644 }, file);
    else tar.entry({ name, mode: file.mode | OWNER_READ }, readUserFile(file));
  }
  tar.finalize();
  const chunks: Buffer[] = [];
  for await (const chunk of tar) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks);
}

/** @throws Failure if an external file is not what it was when the lab file was read. */
function readUserFile({ base64, external }: UserFile): Buffer {
  if (!external) return Buffer.from(base64, 'base64');
  // Virtual time would pass during an asynchronous read.
  const content = readFileSafely(external.path, { rootDir: undefined, maxBytes: Infinity });
  const bytes = content.ok && content.value.bytes;
  if (!bytes || createHash('sha256').update(bytes).digest('hex') !== external.sha256)
    throw usageError(
      'external-file-changed',
      `${external.path} has changed or is gone since the lab file was read`,
      'restore the file, or run `lab up --recreate`',
    );
  return bytes;
}

interface IpLink {
  readonly ifname: string;
  readonly master?: string;
  readonly flags: readonly string[];
}

/**
 * Compares the fabric's `ip -json link` output with the lab. Returns a message for each port that is missing, on the
 * wrong segment, or without carrier.
 */
export function verifyWiring(nodes: readonly LabNode[], json: string): readonly string[] {
  const links = new Map((JSON.parse(json) as IpLink[]).map((l) => [l.ifname, l]));
  return nodes.flatMap((node) =>
    node.interfaces.flatMap((iface, i) => {
      const link = links.get(getFabricPortName(node.name, i));
      const endpoint = `${node.name}:${iface.name}`;
      if (!link) return [`${endpoint} is not connected`];
      if (link.master !== iface.segment)
        return [`${endpoint} is connected to ${link.master ?? 'nothing'}, not to ${iface.segment}`];
      // What a setup script does to an interface is for the checks to judge, whichever kernel the node has.
      if (!link.flags.includes('LOWER_UP') && !node.setup)
        return [`${endpoint} is connected to ${iface.segment}, but the interface is down`];
      return [];
    }),
  );
}
