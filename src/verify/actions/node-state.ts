import { createHash } from 'node:crypto';
import { ObservationError } from '../../core/errors/observation-error.ts';
import type { LabNode } from '../../core/model/node.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import type { NodeFile } from '../../nodes/base/node-config.ts';
import { buildNodeConfig } from '../../nodes/provision/build-node-config.ts';
import { getNodeSysctls } from '../../nodes/provision/files.ts';
import type { Testbed } from '../collect/testbed.ts';
import type { Action } from './action.ts';

/** Separates the parts of a node's output. */
const MARKER = '--lvslab--';
/** A link in the output of `ip -json addr`. */
export interface LinkState {
  readonly ifname: string;
  readonly address?: string;
  readonly mtu: number;
  readonly flags: readonly string[];
  readonly addr_info: readonly { readonly local?: string; readonly prefixlen?: number }[];
}

const LINK_FIELDS = ['ifname', 'address', 'mtu', 'flags', 'addr_info', 'local', 'prefixlen'];
/** Consecutive contracts share a reading for this multiple of the time it took, which matters with many services. */
const REUSE_FACTOR = 10;

export type InspectedNode = Awaited<ReturnType<typeof inspectNode>>;

/** Reads the state of nodes, in the given order. */
export function createInspectAction(
  nodes: readonly LabNode[],
): Action<{ expiresUs: number; states: readonly InspectedNode[] }> {
  const name = 'inspect nodes';
  return {
    name,
    repeatMs: 250,
    run: async (testbed) => {
      const { recording, lab } = testbed;
      const step = recording.entries('step').at(-2);
      const last = recording.entries('action').findLast((entry) => entry.name === name);
      const reading = last?.value as { expiresUs: number; states: InspectedNode[] } | undefined;
      const followsContract =
        step && lab.scenario[step.step]?.kind === 'contract' && last && last.timeUs <= recording.stepStartUs;
      if (followsContract && reading?.states.length === nodes.length && recording.nowUs < reading.expiresUs)
        return reading;
      const states = await Promise.all(nodes.map((node) => inspectNode(testbed, node)));
      return { states, expiresUs: recording.nowUs + REUSE_FACTOR * ((await testbed.sync()) - recording.nowUs) };
    },
  };
}

async function inspectNode(testbed: Testbed, node: LabNode) {
  const sysctls = Object.keys(getNodeSysctls(testbed.lab, node));
  const { files } = buildNodeConfig(testbed.lab, node);
  const lists = [node.routes.map((r) => r.to), sysctls].flatMap((list) => [String(list.length), ...list]);
  const output = await testbed.run(node.name, scriptCommand('inspect-node', MARKER, ...lists, ...Object.keys(files)));
  const [links = '', programs = '', ...rest] = output.split(`${MARKER}\n`);
  if (rest.length !== node.routes.length + sysctls.length + 1)
    throw new ObservationError(`could not read the state of ${node.name}`);
  return {
    links: JSON.parse(JSON.stringify(JSON.parse(links), LINK_FIELDS)) as LinkState[],
    programs,
    routes: rest.slice(0, node.routes.length),
    sysctls: Object.fromEntries(sysctls.map((name, i) => [name, rest[node.routes.length + i]])),
    changedFiles: Object.entries(files).flatMap(([path, file]) =>
      rest.at(-1)?.includes(`${hashFile(file)}  ${path}\n`) ? [] : path,
    ),
    balancerDifferences: node.kind === 'director' ? await testbed.getAdmin(node.name).findDifferences(testbed.lab) : [],
  };
}

/** Returns the SHA-256 digest of a file's original content, as sha256sum(1) prints it. */
function hashFile(file: NodeFile): string {
  const bytes = typeof file === 'string' ? file : Buffer.from(file.base64, 'base64');
  return createHash('sha256').update(bytes).digest('hex');
}
