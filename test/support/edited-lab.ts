import { afterEach, expect, vi } from 'vitest';
import { LABEL } from '../../src/core/model/docker-labels.ts';
import { type LabFile, runLab, runLabOk, spawnLab, writeLab } from './cli.ts';
import { docker, dockerExec, setUpLabSuite } from './docker.ts';

export const LAB = 'edit';

export const NODES = {
  client: { kind: 'client', lan: '10.45.0.9' },
  lb: { kind: 'director', lan: '10.45.0.1', lips: ['10.45.0.200'] },
  rs1: { kind: 'realserver', lan: '10.45.0.21' },
  rs2: { kind: 'realserver', lan: '10.45.0.22' },
};
export const RS3 = { kind: 'realserver', lan: '10.45.0.23' };
export const WEB = { vip: '10.45.0.100', port: 80, mode: 'fnat', scheduler: 'wrr', reals: { rs1: 1, rs2: 1 } };
/** The default test would inject every fault, and needs a director with VRRP to boot with carrier detection. */
export const CONTRACT = [{ contract: 'web' }];

export async function up(file: string, ...flags: string[]): Promise<string> {
  const { stdout, stderr } = await runLabOk(['up', file, ...flags]);
  return stdout + stderr;
}

export async function runIn(node: string, script: string): Promise<string> {
  return (await dockerExec(`lvslab.${LAB}.${node}`, ['nodectl', 'exec', '--', 'sh', '-c', script])).stdout;
}

/** Returns the container ID of each node. */
export async function listNodes(): Promise<Record<string, string>> {
  const containers = await docker.listContainers({ all: true, filters: { label: [`${LABEL.lab}=${LAB}`] } });
  return Object.fromEntries(containers.map((c) => [c.Labels[LABEL.node], c.Id]).filter(([node]) => node));
}

/** Starts the CLI and collects its output while it runs. */
export function startLab(args: readonly string[]) {
  const { child, done } = spawnLab(args);
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream?.on('data', (chunk: Buffer) => (output += chunk));
  const waitFor = async (pattern: RegExp) => {
    await vi.waitFor(() => expect(output).toMatch(pattern), { timeout: 60_000 });
    const match = pattern.exec(output) as RegExpExecArray;
    output = output.slice(match.index + match[0].length);
    return match;
  };
  return { waitFor, stop: () => child.kill('SIGINT') && done };
}

export async function withForwardedPort(test: (port: number, forwarder: ReturnType<typeof startLab>) => Promise<void>) {
  const forwarder = startLab(['port-forward', LAB, 'web']);
  try {
    await test(Number((await forwarder.waitFor(/http:\/\/127\.0\.0\.1:(\d+) /))[1]), forwarder);
  } finally {
    await forwarder.stop();
  }
}

/**
 * Removes the lab after each test. Returns a function that writes the lab file with changes to its service, nodes or
 * top-level keys, and returns its path.
 */
export function setUpEditedLab() {
  const folder = setUpLabSuite(LAB, (lab) => lab === LAB);
  afterEach(() => runLab(['down', LAB]));
  return ({ web, nodes, ...rest }: { web?: object; nodes?: object; [key: string]: unknown } = {}, files = {}) => {
    const lab = { lab: LAB, segments: { lan: '10.45.0.0/24' }, services: { web: { ...WEB, ...web } }, ...rest };
    return writeLab(folder, { ...lab, nodes: { ...NODES, ...nodes } } as unknown as LabFile, files);
  };
}
