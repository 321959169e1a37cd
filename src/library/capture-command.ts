import { Failure } from '../failure.ts';
import { linksOf, nodeOf } from '../model/lookup.ts';
import { portName } from '../model/port-name.ts';
import { OPENERS } from '../nodes/realserver.ts';
import type { RunningLab } from '../plan/lab-state.ts';
import { mustHaveNode } from '../plan/observe.ts';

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
export async function captureCommand(
  running: RunningLab,
  where: string,
  filter: readonly string[],
  { pcap, count }: { readonly pcap: boolean; readonly count?: number },
): Promise<{ readonly container: string; readonly argv: readonly string[] }> {
  const ear = await find(running, where);
  const tcpdump = [
    'tcpdump',
    ...['-Z', 'root'],
    ...['-i', ear.device],
    '-nn',
    '--immediate-mode',
    ...(count === undefined ? [] : ['-c', String(count)]),
    ...(pcap ? ['-U', '-w', '-'] : ['-l']),
    ...filter,
  ];
  return { container: ear.container, argv: ear.inGuest ? ['nodectl', 'exec', '--', ...tcpdump] : tcpdump };
}

async function find(running: RunningLab, where: string): Promise<CapturePoint> {
  const { lab, fabric } = running;
  const [name = '', device] = where.split(':');
  if (device === undefined && lab.segments.some((s) => s.name === name))
    return { container: fabric.id, device: name, inGuest: false };
  const container = await mustHaveNode(running, name);
  const node = nodeOf(lab, name);
  const card = node.interfaces.findIndex((i) => i.name === device || i.segment === device);
  if (card >= 0) return { container: fabric.id, device: portName(name, card), inGuest: false };
  const links = linksOf(node).map((l) => l.name);
  const inside = ['any', 'lo', ...OPENERS, ...links];
  if (device !== undefined && !inside.includes(device)) {
    throw new Failure('no-device', {
      node: name,
      device,
      devices: links,
      segments: node.interfaces.map((i) => i.segment),
    });
  }
  return { container: container.id, device: device ?? 'any', inGuest: true };
}
