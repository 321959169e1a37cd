/**
 * Tests DPVS builds supplied as container images. The images are created from the build folder and removed afterwards.
 */
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { pack } from 'tar-stream';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { NODE_IMAGE } from '../../../src/nodes/images/images.ts';
import { checkDpvsBuild, DPVS_PROGRAMS, getConfiguredDpvsBuild } from '../../../src/programs/dpvs/build.ts';
import { createDockerEngine } from '../../../src/runtime/engine/docker.ts';
import { getImageStates } from '../../../src/runtime/images/ensure-images.ts';
import { runLab, runLabOk } from '../../support/cli.ts';
import { docker, setUpLabSuite } from '../../support/docker.ts';

const build = getConfiguredDpvsBuild();
const buildFolder = build.kind === 'folder' ? build.folder : undefined;
const skipReason = buildFolder === undefined ? 'the build is not a folder' : checkDpvsBuild();
const BARE_IMAGE = 'lvslab-test/dpvs:bare';
const FULL_IMAGE = 'lvslab-test/dpvs:full';
const NAME = 'dpvs-image';

setUpLabSuite(NAME, (name) => name === NAME);

/** An image with symlinked programs on a custom PATH, whose dpvs binary needs a library that no other image has. */
const DOCKERFILE = `ARG BASE
FROM \${BASE}
COPY bin /srv/build
RUN apt-get update -q && apt-get install -yq --no-install-recommends libjansson4 \\
 && cp "$(ldconfig -p | sed -n 's/.*libjansson.so.4 .*=> //p')" /srv/libjanssoq.so.4 \\
 && sed -i s/libjansson\\\\.so\\\\.4/libjanssoq.so.4/g /srv/build/dpvs /srv/libjanssoq.so.4 \\
 && mkdir /srv/bin && ln -s /srv/build/* /srv/bin/
ENV PATH=/srv/bin:$PATH LD_LIBRARY_PATH=/srv
`;

async function waitForProgress(stream: NodeJS.ReadableStream): Promise<void> {
  await new Promise<void>((resolve, reject) =>
    docker.modem.followProgress(
      stream,
      (error: Error | null) => (error ? reject(error) : resolve()),
      (event: { error?: string }) => event.error && reject(new Error(event.error)),
    ),
  );
}

/** Returns a tar archive with the DPVS programs under `folder` and an optional Dockerfile. */
function packBuild(folder: string, dockerfile?: string) {
  const tar = pack();
  if (dockerfile !== undefined) tar.entry({ name: 'Dockerfile' }, dockerfile);
  for (const program of DPVS_PROGRAMS) {
    const path = join(buildFolder ?? '', program);
    tar.entry({ name: `${folder}/${program}`, mode: statSync(path).mode & 0o777 }, readFileSync(path));
  }
  tar.finalize();
  return tar as unknown as NodeJS.ReadableStream;
}

/** Removes the images that were built from `reference`. */
async function removeDerivedImages(reference: string): Promise<void> {
  const { Id: id } = await docker.getImage(reference).inspect();
  const derived = await docker.listImages({ filters: { label: [`lvslab.dpvs=${id}`] } });
  const tagged = derived.filter((i) => (i.RepoTags ?? []).some((tag) => tag !== '<none>:<none>'));
  for (const image of [...tagged, ...derived.filter((i) => !tagged.includes(i))])
    await docker.getImage(image.Id).remove({ force: true });
}

describe.skipIf(skipReason !== undefined)(`a DPVS build in an image (${skipReason ?? 'build available'})`, () => {
  beforeAll(async () => {
    await runLabOk(['images', 'build']);
    const [repo = '', tag = ''] = BARE_IMAGE.split(':');
    await waitForProgress(await docker.importImage(packBuild('dpvs/bin'), { fromSrc: '-', repo, tag }));
    const engine = createDockerEngine();
    const base = (await getImageStates(engine, [NODE_IMAGE])).at(-1)?.tag ?? '';
    engine.close();
    const options = { t: FULL_IMAGE, networkmode: 'host', rm: true, forcerm: true, buildargs: { BASE: base } };
    await waitForProgress(await docker.buildImage(packBuild('bin', DOCKERFILE), options));
  }, 600_000);
  afterAll(async () => {
    for (const image of [BARE_IMAGE, FULL_IMAGE]) {
      await removeDerivedImages(image);
      await docker.getImage(image).remove({ force: true });
    }
  });

  it.each([BARE_IMAGE, FULL_IMAGE])('%s is detected and reported as usable by `lab doctor`', async (image) => {
    const getDoctorOutput = async () =>
      JSON.parse((await runLabOk(['doctor', '--json', '--dpvs', image])).stdout) as DoctorOutput;
    const { Id: id } = await docker.getImage(image).inspect();
    await runLabOk(['images', 'build'], { env: { LAB_DPVS: image } });
    const { builds, kernels } = await getDoctorOutput();
    expect(builds).toEqual([
      { driver: 'dpvs', from: expect.stringContaining(`image ${image} on the engine (${id.slice(0, 19)}`) },
    ]);
    expect(kernels.find((k) => k.driver === 'dpvs')).toMatchObject({ usable: true });
  });

  it('runs a lab using a library that only the image provides', async () => {
    const args = ['--driver', 'dpvs', '--dpvs', FULL_IMAGE, '--name', NAME];
    await runLabOk(['up', 'fnat-two-arm', ...args]);
    const libraries = await runLabOk(['exec', NAME, 'lb', '--', 'ldd', '/usr/local/dpvs/bin/dpvs']);
    expect(libraries.stdout).toContain('/usr/local/dpvs/lib/libjanssoq.so.4');
    await runLabOk(['test', NAME, '--retries', '2']);
    await runLabOk(['down', NAME]);
  });

  it('skips the lab and suggests a fix if the image does not exist', async () => {
    const { code, stdout, stderr } = await runLab(
      ['test', 'fnat-two-arm', '--name', NAME, '--driver', 'dpvs', '--json'],
      {
        env: { LAB_DPVS: 'lvslab-test/none:1' },
      },
    );
    expect([code, stderr]).toEqual([
      3,
      expect.stringMatching(/is set to lvslab-test\/none:1, which is neither .*docker load/),
    ]);
    const { results } = JSON.parse(stdout) as { results: { verdict: string }[] };
    expect(new Set(results.map((r) => r.verdict))).toEqual(new Set(['skipped']));
  });

  it('names the program that is missing from the image', async () => {
    const { code, stderr } = await runLab(['test', 'fnat-two-arm', '--name', NAME, '--driver', 'dpvs', '--json'], {
      env: { LAB_DPVS: 'lvslab/base:trixie' },
    });
    expect([code, stderr]).toEqual([3, expect.stringContaining('the build is missing the program dpvs')]);
    await removeDerivedImages('lvslab/base:trixie');
  });
});

interface DoctorOutput {
  readonly builds: readonly { driver: string; from: string }[];
  readonly kernels: readonly { driver: string; usable: boolean }[];
}
