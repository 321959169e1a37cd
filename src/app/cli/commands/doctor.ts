import { statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { EXIT_CODES } from '../../../core/errors/failure.ts';
import { LABEL } from '../../../core/model/docker-labels.ts';
import { KERNEL_CHOICES, type KernelName } from '../../../core/model/keywords.ts';
import { formatColumns } from '../../../core/text/format.ts';
import {
  explainKernels,
  getImageWithKernel,
  getLabImages,
  probeKernel,
} from '../../../deploy/kernels/choose-kernels.ts';
import type { Driver } from '../../../nodes/drivers/driver.ts';
import { DEFAULT_DRIVER, drivers, listAvailableImages } from '../../../nodes/drivers/index.ts';
import { getImageTag, NODE_IMAGE } from '../../../nodes/images/images.ts';
import { HOST_KERNEL, kernels } from '../../../nodes/kernels/index.ts';
import { print, printJson } from '../../../report/terminal/print.ts';
import type { Engine } from '../../../runtime/engine/engine.ts';
import { EngineError, hasHttpStatus } from '../../../runtime/engine/engine-error.ts';
import { ensureImages, getImageStates } from '../../../runtime/images/ensure-images.ts';
import { applyBuildOverrides, type LabOptions, loadLab } from '../../library/load-lab.ts';
import { commonFlags, defineCommand, flag, positional } from '../define-command.ts';
import { withSession } from '../session.ts';

export const doctorCommand = defineCommand({
  arguments: { lab: positional('[lab]', 'Show which kernel each node of this lab would use, and why', 'lab') },
  flags: {
    json: commonFlags.json(),
    refresh: flag('--refresh', 'Probe the kernels again instead of using cached results'),
    dpvs: commonFlags.dpvs(),
    kernel: flag('--kernel <kernel>', 'With a lab: kernel for nodes that need features such as IPVS').choices(
      KERNEL_CHOICES,
    ),
  },
  examples: ['lab doctor', 'lab doctor dr-one-arm', 'lab doctor --json', 'lab doctor --dpvs ./dpvs/bin'],
  run: ({ lab }, options) => (lab === undefined ? runDoctor(options) : runLabDoctor(lab, options)),
});

/** The environment variables that select images and custom builds. */
const SETTINGS = ['LAB_REGISTRY', 'LAB_PUSHED', 'LAB_DPVS', 'LAB_KEEPALIVED', 'LAB_QEMU', 'LAB_FRR'];

/** `lab doctor LAB`: shows which kernel each node would use on this engine, and why. Builds missing images. */
async function runLabDoctor(argument: string, options: LabOptions & { json?: boolean }): Promise<void> {
  const lab = loadLab(argument, options);
  const rows = await withSession({}, async ({ engine, note }) => {
    await ensureImages(engine, getLabImages(lab), note);
    const engineError = await probeContainerCreation(engine);
    if (engineError) throw engineError;
    const chosen = await explainKernels(engine, lab, (image) => ensureImages(engine, [image], note));
    return [...chosen].map(([node, { kernel, reason }]) => ({ node, kernel, reason }));
  });
  if (options.json) printJson(rows);
  else print(formatColumns([['NODE', 'KERNEL', 'REASON'], ...rows.map((r) => [r.node, r.kernel, r.reason])]));
}

/**
 * `lab doctor`: reports the capabilities of the host and its engine. Returns 3 if no lab can run.
 * @throws EngineError after printing the report, if the engine refuses to run containers.
 */
async function runDoctor(options: { json?: boolean; refresh?: boolean; dpvs?: string }): Promise<number> {
  applyBuildOverrides(options);
  const host = await withSession({ quiet: true }, ({ engine }) => inspectHost(engine, options.refresh ?? false));
  const { engineError, ...output } = host;
  if (options.json) printJson(output);
  else print(formatHost(host));
  if (engineError) throw engineError;
  return host.auto === undefined ? EXIT_CODES.environment : EXIT_CODES.ok;
}

async function inspectHost(engine: Engine, skipCache: boolean) {
  const info = await engine.info();
  const images = await getImageStates(engine, listAvailableImages());
  const engineError = await probeContainerCreation(engine);
  const choices = [];
  for (const driver of engineError ? [] : Object.values(drivers))
    for (const name of Object.keys(kernels) as KernelName[])
      if (!kernels[name].isGuest || driver.supportsGuestKernels)
        choices.push({ name, driver: driver.name, ...(await checkKernelSupport(engine, name, driver, skipCache)) });
  const disk = statfsSync(tmpdir());
  return {
    engineError,
    engine: info,
    images,
    umlPackage: (await engine.inspectImage(getImageTag(NODE_IMAGE)))?.labels[LABEL.uml],
    kernels: choices,
    builds: Object.values(drivers).flatMap((d) =>
      d.describeBuild ? [{ driver: d.name, from: d.describeBuild(), missing: d.checkBuild() }] : [],
    ),
    auto: choices.find((k) => k.usable && k.driver === DEFAULT_DRIVER)?.name,
    settings: SETTINGS.flatMap((name) => (process.env[name] ? [{ name, value: process.env[name] }] : [])),
    disk: { path: tmpdir(), freeGb: Math.round((disk.bavail * disk.bsize) / 1e8) / 10 },
  };
}

function formatHost(host: Awaited<ReturnType<typeof inspectHost>>): string {
  const { engine, builds, umlPackage, disk } = host;
  const memoryGib = Math.round(engine.memory / 2 ** 30);
  // If a driver has no build, its kernels are omitted and the build row gives the reason.
  const shownKernels = host.kernels.filter(
    (k) => !builds.some((b) => b.driver === k.driver && b.missing !== undefined),
  );
  const noKernel =
    umlPackage === undefined ? 'unknown until the images are built' : 'no available kernel can run a director';
  return formatColumns([
    ['engine', `${engine.name} ${engine.version}, API ${engine.apiVersion}, at ${engine.address}`],
    ['machine', `${engine.os}, kernel ${engine.kernel}, ${engine.arch}, ${engine.cpus} CPUs, ${memoryGib} GiB`],
    ...shownKernels.map((k) => [
      `kernel ${k.name}${k.driver === DEFAULT_DRIVER ? '' : ` with ${k.driver}`}`,
      `${describeUsability(k.usable)}${k.version && k.usable ? ` (${k.version})` : ''}: ${k.reason}`,
    ]),
    ...builds.map((b) => [`${b.driver} build`, b.missing === undefined ? b.from : `none: ${b.missing}`]),
    ['User-Mode Linux', umlPackage === undefined ? 'unknown: the image is missing' : `package ${umlPackage}`],
    ...(host.engineError ? [] : [['kernel auto', host.auto ?? noKernel]]),
    ...host.images.map((i) => [
      `image ${i.name}`,
      i.present ? `${i.tag}, ${Math.round(i.bytes / 1e6)} MB` : `${i.tag} is missing`,
    ]),
    ...host.settings.map((s) => [s.name, s.value ?? '']),
    ['disk', `${disk.freeGb} GB free at ${disk.path}`],
  ]);
}

function describeUsability(usable: boolean | undefined): string {
  if (usable === undefined) return 'not probed';
  return usable ? 'usable' : 'not usable';
}

/** Probes a kernel with a driver, unless a required build or image is missing. Without the image, `usable` is undefined. */
async function checkKernelSupport(engine: Engine, name: KernelName, driver: Driver, skipCache: boolean) {
  const buildProblem = driver.checkBuild() ?? kernels[name].validateCustomBuild?.();
  if (buildProblem !== undefined) return { usable: false, version: '', reason: buildProblem };
  const tag = getImageTag(getImageWithKernel(name, driver));
  if (!(await engine.hasImage(tag))) {
    const allFlag = listAvailableImages().map(getImageTag).includes(tag) ? '' : ' --all';
    return { usable: undefined, version: '', reason: `its image is missing; run \`lab images build${allFlag}\`` };
  }
  return probeKernel(engine, name, driver, { skipCache });
}

/**
 * Starts a test container and returns the engine's error, if any; a missing image is not an error. Kernel probes are
 * cached, so they would not reveal this.
 */
async function probeContainerCreation(engine: Engine): Promise<EngineError | undefined> {
  try {
    await engine.runOnce(getImageTag(NODE_IMAGE), ['true'], kernels[HOST_KERNEL].needs, { 'lvslab.probe': 'create' });
    return undefined;
  } catch (error) {
    if (hasHttpStatus(error, 404)) return undefined;
    if (error instanceof EngineError) return error;
    throw error;
  }
}
