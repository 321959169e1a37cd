import { once } from 'node:events';
import { type Failure, usageError } from '../../core/errors/failure.ts';
import { getFabricPortName } from '../../core/model/dpvs.ts';
import { getLinks, getNode } from '../../core/model/lookup.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import type { RunningLab } from '../../deploy/lab-state.ts';
import { requireNodeContainer } from '../../deploy/observe.ts';
import { DECAPSULATION_DEVICES } from '../../nodes/base/realserver.ts';
import type { ExecStream } from '../../runtime/engine/engine.ts';
import type { Capture } from './options.ts';

/** tcpdump writes the pcap file header once it has started capturing. */
const PCAP_HEADER_BYTES = 24;

/** Wraps a tcpdump process, resolving once it is capturing. `stop` must make the process exit. */
export async function waitForCaptureStart(tcpdump: ExecStream, stop: () => Promise<void>): Promise<Capture> {
  let stderr = '';
  tcpdump.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr += text;
  });
  while (tcpdump.stdout.readableLength < PCAP_HEADER_BYTES) {
    if (tcpdump.stdout.readableEnded || tcpdump.stdout.destroyed) throw createCaptureFailure(stderr.trim());
    await Promise.race([once(tcpdump.stdout, 'readable'), once(tcpdump.stdout, 'end')]);
  }
  const dispose = async () => {
    await stop();
    tcpdump.stdout.resume(); // discard unread output
    await tcpdump.exit;
  };
  return { pcap: tcpdump.stdout, stop, [Symbol.asyncDispose]: dispose };
}

/**
 * Returns the tcpdump command for a capture location, and the container to run it in.
 * @throws Failure if the location does not exist.
 */
export async function buildTcpdumpCommand(
  running: RunningLab,
  location: string,
  filter: readonly string[],
  { pcap, count }: { readonly pcap: boolean; readonly count: number | undefined },
): Promise<{ readonly container: string; readonly argv: readonly string[] }> {
  const { container, device, inGuest } = await findCapturePoint(running, location);
  const limit = count === undefined ? [] : ['-c', String(count)];
  const output = pcap ? ['-U', '-w', '-'] : ['-l'];
  const tcpdump = ['tcpdump', '-i', device, '-nn', '--immediate-mode', ...limit, ...output, ...filter];
  return { container, argv: inGuest ? ['nodectl', 'exec', '--', ...tcpdump] : tcpdump };
}

/** Returns where to capture: the container, the device in it, and whether the device is in its guest kernel. */
async function findCapturePoint(running: RunningLab, location: string) {
  const { lab, fabric } = running;
  const [name = '', device] = location.split(':');
  if (device === undefined && lab.segments.some((s) => s.name === name))
    return { container: fabric.id, device: name, inGuest: false };
  const container = await requireNodeContainer(running, name);
  const node = getNode(lab, name);
  const interfaceIndex = node.interfaces.findIndex((i) => i.name === device || i.segment === device);
  if (interfaceIndex >= 0)
    return { container: fabric.id, device: getFabricPortName(name, interfaceIndex), inGuest: false };
  const links = getLinks(node).map((l) => l.name);
  const nodeDevices = ['any', 'lo', ...DECAPSULATION_DEVICES, ...links];
  if (device !== undefined && !nodeDevices.includes(device)) {
    const segments = node.interfaces.map((i) => i.segment);
    throw usageError(
      'no-device',
      `node "${name}" has no device "${device}"${didYouMean(device, [...links, ...segments])}`,
      `available devices: ${links.join(', ')}; segments: ${segments.join(', ')}`,
    );
  }
  return { container: container.id, device: device ?? 'any', inGuest: true };
}

/** Creates the error for a capture that tcpdump refuses. */
export function createCaptureFailure(output: string): Failure {
  return usageError('capture-refused', `cannot start the capture: ${output}`, 'see pcap-filter(7) for filters');
}
