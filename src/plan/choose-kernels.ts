import type { Driver } from '../drivers/driver.ts';
import { availableImages, driverOf, drivers, driversOf, hugeMbOf, STANDARD_DRIVER } from '../drivers/index.ts';
import type { Engine } from '../engine/engine.ts';
import { type Image, imageTag, isOwn, NODE } from '../engine/images.ts';
import { Failure } from '../failure.ts';
import { GIVING, kernels, PLAIN } from '../kernels/index.ts';
import type { KernelAvailability, KernelProbeTarget } from '../kernels/kernel.ts';
import { needed } from '../kernels/needs.ts';
import { imageWith, probeKernel } from '../kernels/probe.ts';
import { needsModules } from '../layout/files.ts';
import { kernelNeeds, needsKernel } from '../layout/kernel-needs.ts';
import { withServers } from '../layout/servers.ts';
import type { CustomBuilds, Lab } from '../model/lab.ts';
import { found } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import { KERNELS, type KernelChoice, type KernelName } from '../model/words.ts';
import { domainsOf } from '../nodes/domain.ts';
import { whyNoFrr, withOwnFrr } from '../nodes/own-frr.ts';

/** Thrown when this engine has no kernel or driver that can run a lab, so the lab cannot be tested. */
export class UnsupportedLabError extends Failure<
  'kernel-not-usable' | 'no-usable-kernel' | 'no-driver' | 'no-routing' | 'no-extra'
> {}

/** Builds an image if the engine does not have it. */
export type ImageProvider = (image: Image) => Promise<void>;

/** The kernel selected for a node, with an explanation. */
export interface KernelSelection {
  readonly kernel: KernelName;
  readonly why: string;
}

/**
 * Returns the kernel that a node requests. `auto` becomes the passthrough kernel if a program takes over the node's
 * NICs, and the host kernel if the node has no kernel requirements, which avoids the cost of a guest kernel.
 */
export function wantedKernel(lab: Lab, node: LabNode): KernelChoice {
  if (node.kernel === 'auto' && hugeMbOf(node) !== undefined) return GIVING;
  return node.kernel === 'auto' && tried(lab, node) === undefined ? PLAIN : node.kernel;
}

/**
 * Returns the images of a lab's nodes, excluding kernel images.
 * @throws UnsupportedLabError if a custom build is missing.
 */
export function imagesOf(lab: Lab): readonly Image[] {
  const images = driversOf(lab).map((driver) => imageOf(driver, lab.builds));
  const routes = lab.nodes.some((n) => domainsOf(lab, n).length > 0);
  const why = routes ? whyNoFrr(lab.builds) : undefined;
  if (why !== undefined) throw new UnsupportedLabError('no-routing', { program: 'FRR', why });
  return [NODE, ...images, ...lab.nodes.map((node) => imageOfNode(lab, node, PLAIN))];
}

/**
 * Returns the images that a machine needs before it is assigned a lab. Excludes kernel images and unavailable drivers,
 * whose labs are skipped.
 */
export function imagesBefore(lab: Lab): readonly Image[] {
  return [...availableImages(driversOf(lab)), ...lab.nodes.map((node) => withServers(NODE, lab, node))];
}

function imageOf(driver: Driver, builds: CustomBuilds | undefined): Image {
  const why = driver.missing(builds);
  if (why !== undefined) throw new UnsupportedLabError('no-driver', { driver: driver.name, why });
  return driver.image(builds);
}

/** Returns a node's image for a kernel. Server software is layered on top, so that nodes can share the kernel layer. */
export function imageOfNode(lab: Lab, node: LabNode, kernel: KernelName): Image {
  return withServers(imageWith(kernel, { image: () => imageBelow(lab, node) }, lab.builds), lab, node);
}

/** Returns the tags of a lab's images that contain user-supplied files, for all kernels. */
export function ownImagesOf(lab: Lab): ReadonlySet<string> {
  return new Set(ownOf(lab).map(imageTag));
}

/** Returns whether a lab uses a custom build, even one that does not exist yet. */
export function runsOwn(lab: Lab): boolean {
  try {
    return ownOf(lab).length > 0;
  } catch (error) {
    if (error instanceof UnsupportedLabError) return true;
    throw error;
  }
}

function ownOf(lab: Lab): readonly Image[] {
  const below = (image: Image): readonly Image[] => [image, ...(image.on ? below(image.on) : [])];
  return lab.nodes.flatMap((node) => KERNELS.flatMap((kernel) => below(imageOfNode(lab, node, kernel)))).filter(isOwn);
}

/** Returns a node's image without the kernel and server layers: the driver image, plus the custom FRR if applicable. */
function imageBelow(lab: Lab, node: LabNode): Image {
  const own = node.driver ? driverOf(node).image(lab.builds) : NODE;
  return domainsOf(lab, node).length > 0 ? withOwnFrr(own, lab.builds) : own;
}

/**
 * Returns the driver that a node's kernel must support. Nodes other than directors need the modules of the default
 * driver.
 */
function carriedBy(node: LabNode): Driver {
  return node.driver ? driverOf(node) : drivers[STANDARD_DRIVER];
}

/**
 * Returns what to probe a kernel for: the node's driver and any additional features. Returns undefined if any kernel
 * will do, or if the driver only runs on the host kernel.
 */
function tried(lab: Lab, node: LabNode): KernelProbeTarget | undefined {
  const driver = carriedBy(node);
  if (node.driver && !driver.ownKernels) return undefined;
  if (!needsKernel(lab, node)) return undefined;
  const needs = kernelNeeds(lab, node).map((n) => n.need);
  return needed(needsModules(lab, node) ? driver : undefined, needs, () => NODE);
}

/**
 * Selects a kernel for each node, resolving `auto` for this engine, and explains each choice. Builds kernel images as
 * they are probed.
 * @throws UnsupportedLabError if no kernel can run a director or a requested kernel does not work.
 */
export async function explainKernels(
  engine: Engine,
  lab: Lab,
  ensure: ImageProvider,
): Promise<ReadonlyMap<string, KernelSelection>> {
  const chosen = new Map<string, KernelSelection>();
  const best = new Map<string, KernelSelection>();
  for (const node of lab.nodes) {
    const wanted = wantedKernel(lab, node);
    const what = tried(lab, node);
    if (wanted === 'auto' && what) {
      const first =
        best.get(what.name) ??
        (await bestKernel(engine, what, ensure, {
          node: kernelNeeds(lab, node).length > 0 ? node.name : undefined,
          builds: lab.builds,
        }));
      best.set(what.name, first);
      chosen.set(node.name, { ...first, why: [...reasons(lab, node), first.why].join('; ') });
    } else {
      const kernel = wanted === 'auto' ? PLAIN : wanted;
      const given = hugeMbOf(node) !== undefined;
      // A director without services or VRRP does not use its driver's kernel features.
      const idle = what === undefined && carriedBy(node).ownKernels;
      // A driver that takes over the NICs is probed with them in probeExtraFeature.
      const asked = (node.kind === 'director' && !idle) || (node.container !== undefined && what !== undefined);
      if (!given && (kernels[kernel].own || asked)) {
        const { usable, why } = await attempt(engine, kernel, what ?? carriedBy(node), ensure, lab.builds);
        if (!usable) throw new UnsupportedLabError('kernel-not-usable', { node: node.name, kernel, why });
      }
      chosen.set(node.name, {
        kernel,
        why: describeFixedChoice(node, given),
      });
    }
    await tryExtra(engine, lab.builds, node, found(chosen.get(node.name), `kernel of ${node.name}`).kernel, ensure);
  }
  return chosen;
}

function describeFixedChoice(node: LabNode, usesPassthrough: boolean): string {
  if (node.kernel !== 'auto') return 'explicitly requested';
  if (usesPassthrough) return `it passes its NICs through to ${node.driver} (ports: ${node.ports})`;
  return 'no special kernel features are required';
}

/**
 * Probes an optional driver feature that this director uses.
 * @throws UnsupportedLabError if it does not work.
 */
async function tryExtra(
  engine: Engine,
  builds: CustomBuilds | undefined,
  node: LabNode,
  kernel: KernelName,
  ensure: ImageProvider,
): Promise<void> {
  const driver = carriedBy(node);
  const extra = node.driver ? driver.extra(node) : undefined;
  if (!extra) return;
  const { usable, why } = await attempt(
    engine,
    kernel,
    {
      name: `${driver.name}-${extra.name}`,
      trial: extra.trial,
      needs: { memoryMb: driver.needs.memoryMb, devices: extra.devices },
      image: (builds) => driver.image(builds),
    },
    ensure,
    builds,
  );
  if (!usable)
    throw new UnsupportedLabError('no-extra', { node: node.name, key: extra.name, why, wanted: extra.trial.wanted });
}

/** Returns the kernel of each node; see `explainKernels`. */
export async function chooseKernels(
  engine: Engine,
  lab: Lab,
  ensure: ImageProvider = async () => undefined,
): Promise<ReadonlyMap<string, KernelName>> {
  const chosen = await explainKernels(engine, lab, ensure);
  // Kernels are probed on a driver image, which may differ from the node's final image.
  const images = lab.nodes.map((n) => imageOfNode(lab, n, found(chosen.get(n.name), `kernel of ${n.name}`).kernel));
  for (const image of new Map(images.map((i) => [imageTag(i), i])).values()) await ensure(image);
  return new Map([...chosen].map(([node, { kernel }]) => [node, kernel]));
}

/** Describes the kernel features that a node needs beyond its driver and modules. */
function reasons(lab: Lab, node: LabNode): readonly string[] {
  return kernelNeeds(lab, node).map(({ need, why }) => `it needs ${need}, because ${why}`);
}

/** Builds a kernel's image and probes it. A failed build makes the kernel unusable. */
async function attempt(
  engine: Engine,
  name: KernelName,
  what: KernelProbeTarget,
  ensure: ImageProvider,
  builds: CustomBuilds | undefined,
): Promise<KernelAvailability> {
  const missing = kernels[name].missing?.(builds);
  if (missing !== undefined) return { usable: false, version: '', why: missing };
  try {
    await ensure(imageWith(name, what, builds));
  } catch (error) {
    if (!(error instanceof Failure) || error.reason !== 'image-not-built') throw error;
    return { usable: false, version: '', why: error.message };
  }
  return probeKernel(engine, name, what, { builds });
}

/** Returns the first kernel that passes the probe. `node` is set if the requirements are specific to one node. */
async function bestKernel(
  engine: Engine,
  what: KernelProbeTarget,
  ensure: ImageProvider,
  { node, builds }: { node: string | undefined; builds: CustomBuilds | undefined },
): Promise<KernelSelection> {
  const refused: string[] = [];
  for (const name of Object.keys(kernels) as KernelName[]) {
    const { usable, why } = await attempt(engine, name, what, ensure, builds);
    if (usable) return { kernel: name, why: [...refused, `${name}: ${why}`].join('; ') };
    refused.push(`${name}: ${why}`);
  }
  throw new UnsupportedLabError('no-usable-kernel', { node, reasons: refused, wanted: [what.trial.wanted] });
}
