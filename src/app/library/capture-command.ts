import { Failure } from '../../core/errors/failure.ts';
import { getLinks, getNode } from '../../core/model/lookup.ts';
import { getFabricPortName } from '../../core/model/port-name.ts';
import type { RunningLab } from '../../deploy/lab-state.ts';
import { requireNodeContainer } from '../../deploy/observe.ts';
import { DECAPSULATION_DEVICES } from '../../nodes/base/realserver.ts';

/** Where to capture: the container, the device in it, and whether the device is in its guest kernel. */
interface CapturePoint {
  readonly container: string;
  readonly device: string;
  readonly inGuest: boolean;
}

/**
 * Returns the tcpdump command for a capture location, and the container to run it in.
 * @throws Failure if the location does not exist.
 */
export async function buildTcpdumpCommand(
  running: RunningLab,
  location: string,
  filter: readonly string[],
  { pcap, count }: { readonly pcap: boolean; readonly count?: number },
): Promise<{ readonly container: string; readonly argv: readonly string[] }> {
  const point = await findCapturePoint(running, location);
  const tcpdump = [
    'tcpdump',
    '-i',
    point.device,
    '-nn',
    '--immediate-mode',
    ...(count === undefined ? [] : ['-c', String(count)]),
    ...(pcap ? ['-U', '-w', '-'] : ['-l']),
    ...filter,
  ];
  return { container: point.container, argv: point.inGuest ? ['nodectl', 'exec', '--', ...tcpdump] : tcpdump };
}

async function findCapturePoint(running: RunningLab, location: string): Promise<CapturePoint> {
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
    throw new Failure('no-device', {
      node: name,
      device,
      devices: links,
      segments: node.interfaces.map((i) => i.segment),
    });
  }
  return { container: container.id, device: device ?? 'any', inGuest: true };
}
