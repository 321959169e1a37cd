/**
 * Tests loading images from a registry or a file. The registry is Debian's docker-registry on loopback, which the
 * engine must be able to reach. A copy of the package with another tag for its node image keeps the tests away from the
 * developer's. That image gets an extra layer so that there is something to pull.
 */
import { randomBytes } from 'node:crypto';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { pack } from 'tar-stream';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { LABEL } from '../../../src/core/model/docker-labels.ts';
import { BASE_TAG, CLI_IMAGE, getImageTag, NODE_IMAGE } from '../../../src/nodes/images/images.ts';
import { createDockerEngine } from '../../../src/runtime/engine/docker.ts';
import { pruneImages } from '../../../src/runtime/images/ensure-images.ts';
import { removeStages } from '../../../src/runtime/images/image-build.ts';
import * as cli from '../../support/cli.ts';
import { linkDependencies } from '../../support/dependencies.ts';
import { docker, setUpLabSuite } from '../../support/docker.ts';
import { registrySkipReason, startRegistry } from '../../support/registry.ts';

const folder = setUpLabSuite('registry', (name) => name.startsWith('registry-test'));
const copy = join(folder, 'package');
for (const path of CLI_IMAGE.projectFiles ?? []) cpSync(path, join(copy, path), { recursive: true });
linkDependencies(copy);
writeFileSync(join(copy, 'images/node/registry-test'), '');
const program = join(copy, 'bin/lab');
const runLab: typeof cli.runLab = (args, options) => cli.runLab(args, { ...options, program });
const runLabOk: typeof cli.runLabOk = (args, options) => cli.runLabOk(args, { ...options, program });

const images = JSON.parse((await runLabOk(['images', 'list', '--json'])).stdout) as { name: string; tag: string }[];
const TAG = images.find(({ name }) => name === NODE_IMAGE.name)?.tag ?? '';
if (TAG === getImageTag(NODE_IMAGE)) throw new Error("the copy uses the developer's node image");
/** The node image's tag in a registry. */
const REMOTE_TAG = `${TAG}-${{ x64: 'amd64' }[process.arch as string] ?? process.arch}`;
const OTHER_TAG = 'lvslab-test/other:1';
/** A second tag that preserves the node image while its main tag is removed. */
const BACKUP_TAG = 'lvslab-test/retained:1';
const digestsFile = join(folder, 'pushed.json');
const engine = createDockerEngine();
let registry: Awaited<ReturnType<typeof startRegistry>>;
let env: Record<string, string>;
let originalId = '';
let imagesBefore: readonly string[];

/** Lists the tag and ID of every tagged image. */
async function listImageTags(): Promise<readonly string[]> {
  return (await docker.listImages()).flatMap((i) => (i.RepoTags ?? []).map((tag) => `${tag} ${i.Id}`)).sort();
}

function packFiles(files: Readonly<Record<string, string | Buffer>>): Readable {
  const tar = pack();
  for (const [name, content] of Object.entries(files)) tar.entry({ name }, content);
  tar.finalize();
  return tar as unknown as Readable;
}

/** Builds a trivial image on top of the base image, with the given tag and labels. */
async function buildDummyImage(tag: string, labels: Readonly<Record<string, string>> = {}): Promise<void> {
  await engine.store.remove(tag);
  const files = { Dockerfile: `FROM ${BASE_TAG}\nLABEL is=${tag.replaceAll(/\W/g, '-')}\n` };
  await engine.store.build(packFiles(files), { tag, labels, arguments: {} }, () => undefined);
}

/** Pushes an image under the node image's registry tag and returns its digest. */
async function pushAsNodeImage(image: string): Promise<string> {
  const remoteName = `${registry.name}/${REMOTE_TAG}`;
  await engine.store.tag(image, remoteName);
  const digest = await engine.store.push(remoteName);
  await engine.store.remove(remoteName);
  return digest;
}

async function withoutNodeImage<T>(work: () => Promise<T>): Promise<T> {
  await docker.getImage(TAG).remove();
  try {
    return await work();
  } finally {
    await engine.store.tag(originalId, TAG);
  }
}

describe.skipIf(registrySkipReason !== undefined)(
  `registry images${registrySkipReason ? ` (${registrySkipReason})` : ''}`,
  () => {
    beforeAll(async () => {
      await cli.runLabOk(['images', 'build']);
      imagesBefore = await listImageTags();
      const files = { Dockerfile: `FROM ${getImageTag(NODE_IMAGE)}\nLABEL is=registry-test\n` };
      await engine.store.build(
        packFiles(files),
        { tag: TAG, labels: { [LABEL.digest]: TAG }, arguments: {} },
        () => undefined,
      );
      originalId = (await docker.getImage(TAG).inspect()).Id;
      await engine.store.tag(originalId, BACKUP_TAG);
      registry = await startRegistry(folder);
      env = { LAB_REGISTRY: registry.name, LAB_PUSHED: digestsFile, LAB_DPVS: join(folder, 'none') };
    }, 600_000);
    afterAll(async () => {
      for (const tag of [TAG, BACKUP_TAG, OTHER_TAG]) await engine.store.remove(tag);
      engine.close();
      await registry?.stop();
      expect(await listImageTags()).toEqual(imagesBefore);
    });

    it('removes intermediate build stages', async () => {
      const label = `${LABEL.build}=registry-test`;
      const listDanglingStages = () => docker.listImages({ filters: { dangling: ['true'], label: [label] } });
      const stages = `FROM ${BASE_TAG} AS first\nLABEL ${label}\nRUN echo 1 > /one\nFROM ${BASE_TAG}\nCOPY --from=first /one /\n`;
      await engine.store.build(
        packFiles({ Dockerfile: stages }),
        { tag: OTHER_TAG, labels: {}, arguments: {} },
        () => undefined,
      );
      expect(await listDanglingStages()).toHaveLength(1);
      expect(await removeStages(engine, label)).toBeGreaterThan(0);
      expect(await listDanglingStages()).toEqual([]);
    });

    it('refuses to push if no registry is configured', async () => {
      const { code, stderr } = await runLab(['images', 'push'], { env: { LAB_REGISTRY: '' } });
      expect([code, stderr]).toEqual([2, expect.stringContaining('no registry specified')]);
    });

    it('refuses to pull an image without a recorded digest', async () => {
      const { code, stderr } = await withoutNodeImage(() => runLab(['images', 'pull'], { env }));
      expect([code, stderr]).toEqual([
        3,
        expect.stringContaining(`${TAG}: ${digestsFile} has no digest for ${REMOTE_TAG}`),
      ]);
    });

    it('pulls a pushed image on the first `up`, shows progress and uses it for the nodes', {
      timeout: 600_000,
    }, async () => {
      const files = { Dockerfile: `FROM ${originalId}\nCOPY noise /noise\n`, noise: randomBytes(60e6) };
      await engine.store.build(
        packFiles(files),
        { tag: TAG, labels: { [LABEL.digest]: TAG }, arguments: {} },
        () => undefined,
      );
      const { Id: id } = await docker.getImage(TAG).inspect();
      const pushed = await runLabOk(['images', 'push'], { env });
      expect(pushed.stderr).toMatch(new RegExp(`pushed ${registry.name}/${REMOTE_TAG}, sha256:[0-9a-f]{64}`));
      expect(Object.keys(JSON.parse(readFileSync(digestsFile, 'utf8')) as object)).toContain(REMOTE_TAG);

      await docker.getImage(TAG).remove();
      expect(await engine.hasImage(id)).toBe(false);
      const file = cli.writeLab(folder, {
        ...(parse(readFileSync('labs/dr-one-arm/lab.yaml', 'utf8')) as cli.LabFile),
        lab: 'registry-test',
      });
      const up = await runLabOk(['up', file, '--timeout', '5m'], { env });
      expect(up.stderr).toMatch(new RegExp(`pulling ${TAG}: \\d+ MB of \\d+ MB`));
      expect(up.stderr).not.toContain('building image');
      expect((await docker.getContainer('lvslab.registry-test.lb').inspect()).Image).toBe(id);
      const listing = await runLabOk(['exec', 'registry-test', 'client', '--', 'ls', '/noise']);
      expect(listing.stdout).toBe('/noise\n');
      await runLabOk(['down', 'registry-test']);
      await docker.getImage(TAG).remove();
      expect((await listImageTags()).filter((image) => image.startsWith(registry.name))).toEqual([]);
      await engine.store.tag(originalId, TAG);
    });

    it('refuses to pull a tag that was overwritten', async () => {
      await buildDummyImage(OTHER_TAG, { [LABEL.digest]: TAG });
      const digest = await pushAsNodeImage(OTHER_TAG);
      const { code, stderr } = await withoutNodeImage(() => runLab(['images', 'pull'], { env }));
      expect([code, stderr]).toEqual([
        3,
        expect.stringContaining(`${registry.name}/${REMOTE_TAG} failed verification: its digest is ${digest}`),
      ]);
      expect((await listImageTags()).filter((image) => image.includes(registry.name))).toEqual([]);
    });

    it('rejects and removes an image whose label does not match its tag', async () => {
      await buildDummyImage(OTHER_TAG);
      writeFileSync(digestsFile, JSON.stringify({ [REMOTE_TAG]: await pushAsNodeImage(OTHER_TAG) }));
      const { code, stderr } = await withoutNodeImage(() => runLab(['images', 'pull'], { env }));
      expect([code, stderr]).toEqual([3, expect.stringContaining(`its label ${LABEL.digest} is missing`)]);
      expect((await listImageTags()).filter((image) => image.includes(registry.name))).toEqual([]);
    });

    it('saves and loads an image archive, and rejects archives of other images', { timeout: 600_000 }, async () => {
      const file = join(folder, 'images.tar');
      await runLabOk(['images', 'save', file], { env });
      const loaded = await withoutNodeImage(async () => {
        const { stderr } = await runLabOk(['images', 'load', file], { env });
        return { stderr, id: (await docker.getImage(TAG).inspect()).Id };
      });
      expect(loaded).toEqual({ stderr: expect.stringContaining(TAG), id: originalId });

      await buildDummyImage(OTHER_TAG);
      for (const name of [OTHER_TAG, TAG]) {
        await engine.store.tag(OTHER_TAG, name);
        const archivePath = join(folder, `${name.replaceAll(/\W/g, '-')}.tar`);
        const tar = await engine.store.save([name]);
        writeFileSync(archivePath, await tar.toArray().then((chunks) => Buffer.concat(chunks as Buffer[])));
        await engine.store.tag(originalId, TAG);
        const { code, stderr } = await runLab(['images', 'load', archivePath], { env });
        expect([code, stderr]).toEqual([2, expect.stringContaining(name)]);
      }
      expect((await docker.getImage(TAG).inspect()).Id).toBe(originalId);
    });

    it('prunes images from other versions but keeps those in use and unrelated ones', async () => {
      const [old, used, foreign] = ['0', '1', '2'].map((n) => `lvslab/node:${n.repeat(12)}`) as [
        string,
        string,
        string,
      ];
      await buildDummyImage(old, { [LABEL.digest]: old });
      await buildDummyImage(used, { [LABEL.digest]: used });
      await buildDummyImage(foreign);
      const container = await docker.createContainer({ Image: used, Cmd: ['true'] });
      const allTags = (await listImageTags()).map((image) => image.split(' ')[0] ?? '');
      const current = allTags.filter((tag) => ![old, used, foreign].includes(tag));
      try {
        const { removed, retained } = await pruneImages(engine, current);
        expect([removed.map((r) => r.tag), retained]).toEqual([
          [old],
          [{ tag: used, reason: 'in use by a container' }],
        ]);
        const names = [old, used, foreign];
        expect(
          (await listImageTags()).map((image) => image.split(' ')[0] ?? '').filter((tag) => names.includes(tag)),
        ).toEqual([used, foreign]);
      } finally {
        await container.remove();
        for (const tag of [old, used, foreign]) await engine.store.remove(tag);
      }
    });
  },
);
