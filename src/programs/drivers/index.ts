import { DRIVERS, type DriverName } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors, requireDefined } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { serverDefinitions } from '../../nodes/apps/index.ts';
import { addMachine, CLI_IMAGE, type Image, NODE_IMAGE } from '../../nodes/images/images.ts';
import { kernels } from '../../nodes/kernels/index.ts';
import { dpvs } from '../dpvs/driver.ts';
import { ipvs } from '../ipvs/driver.ts';
import type { Driver, MachineSupport } from './driver.ts';
import { type TableTimeouts, toTableTimeouts } from './table-entry.ts';

/** Every driver, by its name in a lab file. */
export const drivers: Readonly<Record<DriverName, Driver>> = { ipvs, dpvs };

/** Used when the lab file does not specify a driver. */
export const DEFAULT_DRIVER: DriverName = DRIVERS[0];

/** The driver that runs a build of the user's, and reads the files of that build's tools. */
export const CUSTOM_BUILD_DRIVER: DriverName = dpvs.name;

/** Returns the driver of a director. */
export function getDriver(node: LabNode): Driver {
  return drivers[requireDefined(node.driver, `driver of ${node.name}`)];
}

/** Returns what the driver of a blank director adds to it, if anything. */
export function findMachineSupport(node: LabNode): MachineSupport | undefined {
  return node.isBlank && node.driver ? getDriver(node).machine : undefined;
}

/**
 * Returns the huge page memory that a director needs to drive its NICs from user space. Undefined if the kernel drives
 * them.
 */
export function requiredHugePagesMb(node: LabNode): number | undefined {
  return node.driver ? getDriver(node).getExtraRequirement(node)?.capabilityProbe.hugePagesMb : undefined;
}

/** Returns the drivers of a lab's directors, without duplicates. */
export function getLabDrivers(lab: Pick<Lab, 'nodes'>): readonly Driver[] {
  return [...new Set(getDirectors(lab).map(getDriver))];
}

/** Returns the node image and the director image of each driver whose build is available. */
export function listAvailableImages(candidates: readonly Driver[] = Object.values(drivers)): readonly Image[] {
  return [NODE_IMAGE, ...candidates.filter((d) => d.checkBuild() === undefined).map((d) => d.image())];
}

/** Returns the images of the server applications that need one, built on `base`. */
function listServerImages(base: Image): readonly Image[] {
  return serverDefinitions.flatMap((server) => server.image?.(base) ?? []);
}

function listKernelImages(): readonly Image[] {
  const layers = Object.values(kernels).flatMap((kernel) => kernel.getLayer?.(['netfilter']) ?? []);
  return layers.map((layer) => ({ ...layer, parent: NODE_IMAGE }));
}

/** Returns the images that contain no user-supplied builds and can be distributed as they are. */
export function listProjectImages(): readonly Image[] {
  const runtimeImages = Object.values(drivers).flatMap((driver) => driver.runtime ?? []);
  return [
    NODE_IMAGE,
    ...listServerImages(NODE_IMAGE),
    ...runtimeImages,
    ...listKernelImages(),
    ...listKernelImages().map(addMachine),
    CLI_IMAGE,
  ];
}

/** Returns every image that this version builds, including those for the currently configured user builds. */
export function listCurrentImages(): readonly Image[] {
  return [...listProjectImages(), ...listKernelImages().flatMap(listServerImages), ...listAvailableImages()];
}

/** Returns the directors' drivers, or the default driver if there are no directors yet. */
export function getDriversOrDefault(nodes: readonly LabNode[]): readonly Driver[] {
  const used = getLabDrivers({ nodes });
  return used.length > 0 ? used : [drivers[DEFAULT_DRIVER]];
}

/** Says which driver of a lab has no build on this machine, or returns undefined if all have one. */
export function describeAbsentDriver(lab: Lab): string | undefined {
  const absent = getLabDrivers(lab).find((driver) => driver.isBuildAbsent?.());
  return absent && `no build of driver ${absent.name} is installed`;
}

/** Returns the lab's connection timeouts rounded up to seconds, or the driver's defaults. */
export function getEffectiveTimeouts({ timeouts }: Pick<Lab, 'timeouts'>, driver: Driver): TableTimeouts {
  return timeouts ? toTableTimeouts(timeouts) : driver.defaultTimeouts;
}

/** Returns the longest time that any director keeps a service's closed connections. */
export function maxConnectionLingerMs(lab: Lab, service: VirtualService): number {
  const getLingerMs = (driver: Driver) => driver.connectionLingerMs(service, getEffectiveTimeouts(lab, driver));
  return Math.max(0, ...getLabDrivers(lab).map(getLingerMs));
}
