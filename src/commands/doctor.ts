import { statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { table } from '../columns.ts';
import { inForce } from '../config.ts';
import { availableImages, drivers, STANDARD_DRIVER } from '../drivers/index.ts';
import type { Engine } from '../engine/engine.ts';
import { imageStates } from '../engine/image-state.ts';
import { type Image, imageTag, NODE } from '../engine/images.ts';
import { ensureImages } from '../engine/ready-images.ts';
import { EngineError, isStatus } from '../engine/refusal.ts';
import { EXIT } from '../failure.ts';
import { kernels, PLAIN } from '../kernels/index.ts';
import { imageWith, probeKernel } from '../kernels/probe.ts';
import { type LabOptions, loadLab, useBuild } from '../library/load-lab.ts';
import { LABEL } from '../model/docker-labels.ts';
import type { KernelName } from '../model/words.ts';
import { print, printJson } from '../output/print.ts';
import { explainKernels, imagesOf } from '../plan/choose-kernels.ts';
import { withSession } from './session.ts';

/** `lab doctor LAB`: shows which kernel each node would use on this engine, and why. Builds missing images. */
export async function doctorOf(argument: string, options: LabOptions & { json?: boolean }): Promise<number> {
  const lab = loadLab(argument, options);
  const rows = await withSession({}, async ({ engine, emit }) => {
    const ensure = (images: readonly Image[]) => ensureImages(engine, images, (text) => emit({ type: 'note', text }));
    await ensure(imagesOf(lab));
    const refused = await refusalOf(engine);
    if (refused) throw refused;
    const chosen = await explainKernels(engine, lab, (image) => ensure([image]));
    return [...chosen].map(([node, { kernel, why }]) => ({ node, kernel, reason: why }));
  });
  if (options.json) printJson(rows);
  else print(table([['NODE', 'KERNEL', 'WHY'], ...rows.map((r) => [r.node, r.kernel, r.reason])]));
  return EXIT.ok;
}

/**
 * `lab doctor`: reports the capabilities of the host and its engine. Returns 3 if no lab can run.
 * @throws EngineError after printing the report, if the engine refuses to run containers.
 */
export async function doctor(options: { json?: boolean; refresh?: boolean; dpvs?: string }): Promise<number> {
  useBuild(options);
  const found = await withSession({ quiet: true }, async ({ engine }) => {
    const info = await engine.info();
    const images = await imageStates(engine, availableImages());
    const refused = await refusalOf(engine);
    const names = refused ? [] : (Object.keys(kernels) as KernelName[]);
    const choices = [];
    for (const [driver, name] of Object.values(drivers).flatMap((d) => names.map((n) => [d, n] as const))) {
      if (kernels[name].own && !driver.ownKernels) continue;
      const missing = driver.missing() ?? kernels[name].missing?.();
      choices.push({
        name,
        driver: driver.name,
        ...(missing !== undefined
          ? { usable: false, version: '', why: missing }
          : (await engine.hasImage(imageTag(imageWith(name, driver))))
            ? await probeKernel(engine, name, driver, { again: options.refresh ?? false })
            : { usable: false, version: '', why: 'not probed: its image is not built (`lab images build --all`)' }),
      });
    }
    const disk = statfsSync(tmpdir());
    return {
      refused,
      engine: info,
      images,
      umlPackage: (await engine.image(imageTag(NODE)))?.labels[LABEL.uml],
      kernels: choices,
      builds: Object.values(drivers).flatMap((d) =>
        d.broughtFrom ? [{ driver: d.name, from: d.broughtFrom(), missing: d.missing() }] : [],
      ),
      auto: choices.find((k) => k.usable && k.driver === STANDARD_DRIVER)?.name,
      settings: inForce(),
      disk: { path: tmpdir(), freeGb: Math.round((disk.bavail * disk.bsize) / 1e8) / 10 },
    };
  });
  const { refused, ...shown } = found;
  if (options.json) printJson(shown);
  else {
    const { engine } = found;
    /** If a driver has no build, its kernels are omitted and the build row gives the reason. */
    const isOpen = (k: { driver: string }) =>
      !found.builds.some((b) => b.driver === k.driver && b.missing !== undefined);
    print(
      table([
        ['engine', `${engine.name} ${engine.version}, API ${engine.apiVersion}, at ${engine.address}`],
        [
          'machine',
          `${engine.os}, kernel ${engine.kernel}, ${engine.arch}, ${engine.cpus} CPUs, ${Math.round(engine.memory / 2 ** 30)} GiB`,
        ],
        ...found.kernels
          .filter(isOpen)
          .map((k) => [
            `kernel ${k.name}${k.driver === STANDARD_DRIVER ? '' : ` with ${k.driver}`}`,
            `${k.usable ? 'usable' : 'not usable'}${k.version && k.usable ? ` (${k.version})` : ''}: ${k.why}`,
          ]),
        ...found.builds.map((b) => [`${b.driver} build`, b.missing === undefined ? b.from : `none: ${b.missing}`]),
        [
          'User-Mode Linux',
          found.umlPackage === undefined ? 'unknown: the image is missing' : `package ${found.umlPackage}`,
        ],
        ...(refused ? [] : [['kernel auto', found.auto ?? 'no available kernel can run a director']]),
        ...found.images.map((i) => [
          `image ${i.name}`,
          i.present ? `${i.tag}, ${Math.round(i.bytes / 1e6)} MB` : `${i.tag} is missing`,
        ]),
        ...found.settings.map((s) => [`setting ${s.name}`, `${s.value}, from ${s.from}`]),
        ['disk', `${found.disk.freeGb} GB free at ${found.disk.path}`],
      ]),
    );
  }
  if (refused) throw refused;
  return found.auto === undefined ? EXIT.environment : EXIT.ok;
}

/**
 * Starts a test container and returns the engine's error, if any; a missing image is not an error. Kernel probes are
 * cached, so they would not reveal this.
 */
async function refusalOf(engine: Engine): Promise<EngineError | undefined> {
  try {
    await engine.runOnce(imageTag(NODE), ['true'], kernels[PLAIN].needs, { 'lvslab.probe': 'create' });
    return undefined;
  } catch (error) {
    if (isStatus(error, 404)) return undefined;
    if (error instanceof EngineError) return error;
    throw error;
  }
}
