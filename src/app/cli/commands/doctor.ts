import { randomBytes } from 'node:crypto';
import { statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { readLab } from '../../../config/read.ts';
import { EXIT_CODES, environmentError, Failure } from '../../../core/errors/failure.ts';
import { LABEL } from '../../../core/model/docker-labels.ts';
import { KERNEL_CHOICES, type KernelName } from '../../../core/model/keywords.ts';
import { DEFAULT_BOOT_TIMEOUT_MS } from '../../../core/model/node.ts';
import { formatColumns } from '../../../core/text/format.ts';
import {
  explainKernels,
  getImageWithKernel,
  getLabImages,
  probeKernel,
} from '../../../deploy/kernels/choose-kernels.ts';
import { createImageProvider } from '../../../deploy/kernels/kernel-images.ts';
import { bringUp, takeDown } from '../../../deploy/lifecycle.ts';
import { getBuildVariable } from '../../../nodes/images/custom-build.ts';
import { getImageTag, NODE_IMAGE } from '../../../nodes/images/images.ts';
import { kernels } from '../../../nodes/kernels/index.ts';
import type { Driver } from '../../../programs/drivers/driver.ts';
import { DEFAULT_DRIVER, drivers, listAvailableImages } from '../../../programs/drivers/index.ts';
import { print, printJson } from '../../../report/terminal/print.ts';
import type { Engine } from '../../../runtime/engine/engine.ts';
import { ensureImages, getImageStates } from '../../../runtime/images/ensure-images.ts';
import { applyBuildOverrides, BUILD_OPTIONS, type LabOptions, loadLab } from '../../library/load-lab.ts';
import { commonFlags, defineCommand, flag, positional } from '../define-command.ts';
import { type CommandSession, withSession } from '../session.ts';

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
const SETTINGS = ['LAB_REGISTRY', 'LAB_PUSHED', 'LAB_JOBS', ...BUILD_OPTIONS.map(getBuildVariable)];

/** `lab doctor LAB`: shows which kernel each node would use on this engine, and why. Builds missing images. */
async function runLabDoctor(argument: string, options: LabOptions & { json?: boolean }): Promise<void> {
  const lab = loadLab(argument, options);
  const rows = await withSession({}, async ({ engine, note, signal }) => {
    await ensureImages(engine, getLabImages(lab), note);
    const failure = await probeNodeStart(engine, signal);
    if (failure) throw failure;
    const chosen = await explainKernels(engine, lab, createImageProvider(engine, note));
    return [...chosen].map(([node, { kernel, reason }]) => ({ node, kernel, reason }));
  });
  if (options.json) printJson(rows);
  else print(formatColumns([['NODE', 'KERNEL', 'REASON'], ...rows.map((r) => [r.node, r.kernel, r.reason])]));
}

/**
 * `lab doctor`: reports the capabilities of the host and its engine. Returns 3 if no lab can run.
 * @throws Failure after printing the report, if a node or the user's build of a driver does not start.
 */
async function runDoctor(options: { json?: boolean; refresh?: boolean; dpvs?: string }): Promise<number> {
  applyBuildOverrides(options);
  const host = await withSession({ quiet: options.json }, (session) => inspectHost(session, options.refresh ?? false));
  const { failure, ...output } = host;
  if (options.json) printJson(output);
  else print(formatHost(host));
  if (failure) throw failure;
  for (const { driver } of host.builds.filter(({ missing }) => missing === undefined)) {
    const probes = host.kernels.filter((probe) => probe.driver === driver);
    if (probes.some(({ usable }) => usable)) continue;
    throw environmentError('no-kernel', `the ${driver} build does not start: ${probes[0]?.reason}`);
  }
  return host.auto === undefined ? EXIT_CODES.environment : EXIT_CODES.ok;
}

async function inspectHost({ engine, note, signal }: CommandSession, skipCache: boolean) {
  const info = await engine.info();
  const nodeImage = await engine.inspectImage(getImageTag(NODE_IMAGE));
  if (nodeImage) note('starting a test node');
  const failure = nodeImage && (await probeNodeStart(engine, signal));
  const choices = [];
  for (const driver of failure ? [] : Object.values(drivers))
    for (const name of Object.keys(kernels) as KernelName[]) {
      if (kernels[name].isGuest && !driver.supportsGuestKernels) continue;
      const support = await checkKernelSupport({ engine, note }, name, driver, skipCache);
      choices.push({ name, driver: driver.name, ...support });
    }
  const images = await getImageStates(engine, listAvailableImages());
  const disk = statfsSync(tmpdir());
  return {
    failure,
    engine: info,
    nodeStarts: nodeImage && !failure,
    images,
    umlPackage: nodeImage?.labels[LABEL.uml],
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
    ['test node', describeNodeStart(host.nodeStarts)],
    ...shownKernels.map((k) => [
      `kernel ${k.name}${k.driver === DEFAULT_DRIVER ? '' : ` with ${k.driver}`}`,
      `${describeUsability(k.usable)}${k.version && k.usable ? ` (${k.version})` : ''}: ${k.reason}`,
    ]),
    ...builds.map((b) => [`${b.driver} build`, b.missing === undefined ? b.from : `none: ${b.missing}`]),
    ['User-Mode Linux', umlPackage === undefined ? 'unknown: the image is missing' : `package ${umlPackage}`],
    ...(host.failure ? [] : [['kernel auto', host.auto ?? noKernel]]),
    ...host.images.map((i) => [
      `image ${i.name}`,
      i.present ? `${i.tag}, ${Math.round(i.bytes / 1e6)} MB` : `${i.tag} is missing`,
    ]),
    ...host.settings.map((s) => [s.name, s.value ?? '']),
    ['disk', `${disk.freeGb} GB free at ${disk.path}`],
  ]);
}

function describeNodeStart(starts: boolean | undefined): string {
  if (starts === undefined) return 'not started: the image is missing';
  return starts ? 'started and removed' : 'failed to start';
}

function describeUsability(usable: boolean | undefined): string {
  if (usable === undefined) return 'not probed';
  return usable ? 'usable' : 'not usable';
}

/** Probes a kernel with a driver, unless a required build or a large image is missing. Without the image, `usable` is undefined. */
async function checkKernelSupport(
  { engine, note }: Pick<CommandSession, 'engine' | 'note'>,
  name: KernelName,
  driver: Driver,
  skipCache: boolean,
) {
  const buildProblem = driver.checkBuild() ?? kernels[name].validateCustomBuild?.();
  if (buildProblem !== undefined) return { usable: false, version: '', reason: buildProblem };
  const tag = getImageTag(getImageWithKernel(name, driver));
  // Whoever has provided a build wants to know whether it starts.
  try {
    if (driver.describeBuild) await ensureImages(engine, [getImageWithKernel(name, driver)], note);
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    // The rest of the report is most useful on a machine that cannot build images.
    return { usable: false, version: '', reason: error.message.split('\n')[0] ?? '' };
  }
  if (!(await engine.hasImage(tag))) {
    const allFlag = listAvailableImages().map(getImageTag).includes(tag) ? '' : ' --all';
    return { usable: undefined, version: '', reason: `its image is missing; run \`lab images build${allFlag}\`` };
  }
  note(`probing kernel ${name} with ${driver.name}`);
  return probeKernel(engine, name, driver, { skipCache });
}

/**
 * Starts a lab of one node as `lab up` does, and removes it. Returns the failure, if any. Kernel probes would not reveal
 * it: they are cached, and do not set up a node.
 */
async function probeNodeStart(engine: Engine, signal: AbortSignal): Promise<Failure | undefined> {
  const name = `doctor-${randomBytes(4).toString('hex')}`;
  const file = { lab: name, segments: { lan: '10.0.0.0/24' }, nodes: { node: { kind: 'host', lan: '10.0.0.1' } } };
  const lab = readLab('lab.yaml', { bytes: Buffer.from(JSON.stringify(file)) });
  if (!lab.ok) throw new Error(`the lab of the test node is invalid: ${lab.error[0]?.message}`);
  const emit = () => undefined;
  try {
    // A lab that fails to start removes itself.
    await bringUp(engine, lab.value, { emit, signal, recreate: false, bootTimeoutMs: DEFAULT_BOOT_TIMEOUT_MS });
    await takeDown(engine, name, emit);
    return undefined;
  } catch (error) {
    if (!(error instanceof Failure) || signal.aborted) throw error;
    // Nothing in this lab is the user's.
    return error.kind === 'environment' ? error : environmentError(error.reason, error.message);
  }
}
