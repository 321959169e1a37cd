import { servers } from '../apps/index.ts';
import { type Image, LAB, NODE } from '../engine/images.ts';
import { kernels } from '../kernels/index.ts';
import type { Lab } from '../model/lab.ts';
import { directors, found } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import { DRIVERS, type DriverName } from '../model/words.ts';
import { dpvs } from './dpvs/driver.ts';
import type { Driver } from './driver.ts';
import { ipvs } from './ipvs/driver.ts';

/** Every driver, by its name in a lab file. */
export const drivers: Readonly<Record<DriverName, Driver>> = { ipvs, dpvs };

/** Used when the lab file does not specify a driver. */
export const STANDARD_DRIVER: DriverName = DRIVERS[0];

/** Returns the driver of a director. */
export function driverOf(node: LabNode): Driver {
  return drivers[found(node.driver, `driver of ${node.name}`)];
}

/**
 * Returns the huge page memory that a director needs to drive its NICs from user space. Undefined if the kernel drives
 * them.
 */
export function hugeMbOf(node: LabNode): number | undefined {
  return node.driver ? driverOf(node).extra(node)?.trial.hugeMb : undefined;
}

/** Returns the drivers of a lab's directors, without duplicates. */
export function driversOf(lab: Pick<Lab, 'nodes'>): readonly Driver[] {
  return [...new Set(directors(lab).map(driverOf))];
}

/** Returns the node image and the director image of each driver whose build is available. */
export function availableImages(of: readonly Driver[] = Object.values(drivers)): readonly Image[] {
  return [NODE, ...of.filter((d) => d.missing() === undefined).map((d) => d.image())];
}

/** Returns the images of the server applications that need one, built on `base`. */
function ofServers(on: Image): readonly Image[] {
  return servers.flatMap((server) => server.image?.(on) ?? []);
}

function ofKernels(): readonly Image[] {
  return Object.values(kernels).flatMap((kernel) => kernel.image?.(NODE) ?? []);
}

/** Returns the images that contain no user-supplied builds and can be distributed as they are. */
export function projectImages(): readonly Image[] {
  const ofDrivers = Object.values(drivers).flatMap((driver) => driver.runtime ?? []);
  return [NODE, ...ofServers(NODE), ...ofDrivers, ...ofKernels(), LAB];
}

/** Returns every image that this version builds, including those for the currently configured user builds. */
export function currentImages(): readonly Image[] {
  return [...projectImages(), ...ofKernels().flatMap(ofServers), ...availableImages()];
}

/** Returns the directors' drivers, or the default driver if there are no directors yet. */
export function carriers(nodes: readonly LabNode[]): readonly Driver[] {
  const all = driversOf({ nodes });
  return all.length > 0 ? all : [drivers[STANDARD_DRIVER]];
}
