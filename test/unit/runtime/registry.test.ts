/** Tests whether a missing image is pulled or built, using a fake engine and registry that record their calls. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { LABEL } from '../../../src/core/model/docker-labels.ts';
import { BASE_TAG, getImageTag, type Image, NODE_IMAGE } from '../../../src/nodes/images/images.ts';
import { getRegistryCredentials } from '../../../src/runtime/engine/endpoint.ts';
import type { Engine } from '../../../src/runtime/engine/engine.ts';
import { ensureImages, isCurrentImage } from '../../../src/runtime/images/ensure-images.ts';
import { pullImage, resolveRegistry } from '../../../src/runtime/images/registry.ts';

const TAG = getImageTag(NODE_IMAGE);
const [DIGEST, OTHER_DIGEST] = ['a', 'b'].map((c) => `sha256:${c.repeat(64)}`) as [string, string];
const REGISTRY = 'registry.example.org/lab';
const BY_DIGEST = `${REGISTRY}/lvslab/node@${DIGEST}`;

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'lvslab-registry-'));
  process.env['LAB_PUSHED'] = join(folder, 'pushed.json');
  process.env['DOCKER_CONFIG'] = folder;
});
afterEach(() => {
  for (const name of ['LAB_PUSHED', 'DOCKER_CONFIG', 'LAB_REGISTRY']) delete process.env[name];
  rmSync(folder, { recursive: true, force: true });
});

const recordDigest = (digest: string) =>
  writeFileSync(join(folder, 'pushed.json'), JSON.stringify({ [`${TAG}-amd64`]: digest }));

/**
 * Fakes an engine with only the base image, and a registry whose node image has the given digest, label and
 * architecture.
 */
function createFakeEngine(remoteImage: { held?: string; label?: string; arch?: string } = {}): {
  engine: Engine;
  calls: string[];
} {
  const localTags = new Set([BASE_TAG]);
  const calls: string[] = [];
  const recordCall = (call: string) => async () => void calls.push(call);
  const engine = {
    info: async () => ({ arch: 'amd64' }),
    hasImage: async (tag: string) => localTags.has(tag),
    inspectImage: async () => ({
      arch: remoteImage.arch ?? 'amd64',
      labels: remoteImage.label ? { [LABEL.digest]: remoteImage.label } : {},
    }),
    runOnce: async () => ({ code: 0, stdout: '7.2um1 (proven)\n', stderr: '' }),
    store: {
      getRemoteDigest: async () => remoteImage.held,
      pull: async (reference: string) => void calls.push(`pull ${reference}`),
      tag: async (_: string, tag: string) => {
        calls.push(`tag ${tag}`);
        localTags.add(tag);
      },
      remove: async (reference: string) => calls.push(`remove ${reference}`) > 0,
      list: async () => [],
      build: async (
        context: { destroy(): void },
        { tag, labels }: { tag?: string; labels: Record<string, string> },
      ) => {
        context.destroy();
        if (tag) localTags.add(tag);
        await recordCall(`build ${tag ?? 'stages'}${labels[LABEL.uml] ? ` ${labels[LABEL.uml]}` : ''}`)();
      },
    },
  };
  return { engine: engine as unknown as Engine, calls };
}

async function runEnsureImages(
  remoteImage: Parameters<typeof createFakeEngine>[0],
  registry?: string,
  images: readonly Image[] = [NODE_IMAGE],
) {
  const { engine, calls } = createFakeEngine(remoteImage);
  const output: string[] = [];
  await ensureImages(engine, images, (line) => output.push(line), { registry });
  return { calls, output: output.join('\n') };
}

const BUILD_CALLS = ['build stages', 'build stages', `build ${TAG}`, `build ${TAG} 7.2um1 (proven)`];
const PULL_CALLS = [`pull ${BY_DIGEST}`, `tag ${TAG}`, `remove ${BY_DIGEST}`];

describe('a missing image', () => {
  it('is built when there is no registry, and labeled with its User-Mode Linux version', async () => {
    recordDigest(DIGEST);
    expect((await runEnsureImages({ held: DIGEST, label: TAG })).calls).toEqual(BUILD_CALLS);
  });

  it('is built once for labs that need it concurrently', async () => {
    const { engine, calls } = createFakeEngine();
    const ensure = () => ensureImages(engine, [NODE_IMAGE], () => undefined);
    await Promise.all([ensure(), ensure(), ensure()]);
    expect(calls).toEqual(BUILD_CALLS);
  });

  it('is pulled by its recorded digest', async () => {
    recordDigest(DIGEST);
    expect((await runEnsureImages({ held: DIGEST, label: TAG }, REGISTRY)).calls).toEqual(PULL_CALLS);
    process.env['LAB_REGISTRY'] = REGISTRY;
    expect((await runEnsureImages({ held: DIGEST, label: TAG })).calls).toEqual(PULL_CALLS);
  });

  it('is not pulled without a recorded digest', async () => {
    const { calls, output } = await runEnsureImages({ held: DIGEST, label: TAG }, REGISTRY);
    expect([calls, output]).toEqual([BUILD_CALLS, expect.stringContaining(`has no digest for ${TAG}-amd64`)]);
  });

  it('is built if image not found in the registry', async () => {
    recordDigest(DIGEST);
    const { calls, output } = await runEnsureImages({}, REGISTRY);
    expect([calls, output]).toEqual([BUILD_CALLS, expect.stringContaining('image not found in the registry')]);
  });

  it('is built if its tag in the registry points to a different digest', async () => {
    recordDigest(DIGEST);
    const { calls, output } = await runEnsureImages({ held: OTHER_DIGEST, label: TAG }, REGISTRY);
    expect([calls, output]).toEqual([
      BUILD_CALLS,
      expect.stringContaining(`failed verification: its digest is ${OTHER_DIGEST}`),
    ]);
  });

  it.each([
    ['the wrong label', { label: 'lvslab/node:000000000000' }, 'failed verification: its label'],
    ['no label', {}, 'is missing'],
    ['the wrong architecture', { label: TAG, arch: 'arm64' }, 'the image is for arm64'],
  ])('is built if the pulled image has %s', async (_, remoteImage, expectedMessage) => {
    recordDigest(DIGEST);
    const { calls, output } = await runEnsureImages({ held: DIGEST, ...remoteImage }, REGISTRY);
    expect(calls).toEqual([`pull ${BY_DIGEST}`, `remove ${BY_DIGEST}`, ...BUILD_CALLS]);
    expect(output).toContain(expectedMessage);
  });

  it('is never pulled if it contains custom binaries', async () => {
    const customImage: Image = { name: 'keepalived', parent: NODE_IMAGE, customFiles: join(folder, 'pushed.json') };
    recordDigest(DIGEST);
    const { calls } = await runEnsureImages({ held: DIGEST, label: TAG }, REGISTRY, [customImage]);
    expect(calls).toEqual([...PULL_CALLS, `build ${getImageTag(customImage)}`]);
  });
});

describe('the record of pushed images', () => {
  it.each(['[', '{"lvslab/node:1": "latest"}', 'null'])('rejects %s and names the file', async (text) => {
    writeFileSync(join(folder, 'pushed.json'), text);
    const { engine } = createFakeEngine();
    await expect(pullImage(engine, TAG, REGISTRY, () => undefined)).rejects.toMatchObject({
      reason: 'no-image-record',
      message: expect.stringContaining(join(folder, 'pushed.json')),
    });
  });
});

describe('registry names', () => {
  it.each(['127.0.0.1:5000', 'localhost', 'localhost:5000/a', 'registry.example.org', 'ghcr.io/me/my_lab', 'box:5000'])(
    '%s',
    (name) => expect(resolveRegistry(name)).toBe(name),
  );
  it.each(['https://registry.example.org', 'me', 'registry.example.org/', 'Registry.example.org', 'a.b/c:5', '-x.y'])(
    'rejects %s',
    (name) => expect(() => resolveRegistry(name)).toThrow('invalid registry name'),
  );
});

it('reads registry credentials saved by `docker login`', () => {
  const auth = Buffer.from('me:pass:word').toString('base64');
  writeFileSync(join(folder, 'config.json'), JSON.stringify({ auths: { 'registry.example.org': { auth } } }));
  expect(getRegistryCredentials(`${REGISTRY}/${TAG}`)).toEqual({
    authconfig: { username: 'me', password: 'pass:word', serveraddress: 'registry.example.org' },
  });
  expect(getRegistryCredentials(`other.example.org/${TAG}`)).toEqual({});
});

describe('detecting outdated images', () => {
  const image = (tag: string, labels: Record<string, string> = {}) =>
    ({ id: tag, tags: [tag], bytes: 0, createdAtSeconds: 0, labels }) as const;
  const all = [image('dpvs:1', { [LABEL.custom]: 'yes', [LABEL.parent]: 'runtime:1' }), image('runtime:1')];
  it.each([
    ['an image with a current tag is current', image('runtime:1'), true],
    ['an image with any other tag is outdated', image('runtime:2'), false],
    ['a current base does not make a project image current', image('qemu:2', { [LABEL.parent]: 'runtime:1' }), false],
    [
      'a custom image on a current base is current',
      image('dpvs:2', { [LABEL.custom]: 'yes', [LABEL.parent]: 'runtime:1' }),
      true,
    ],
    [
      'a custom image on an outdated base is outdated',
      image('dpvs:3', { [LABEL.custom]: 'yes', [LABEL.parent]: 'runtime:0' }),
      false,
    ],
    [
      'a custom image on a current custom image is current',
      image('qemu:3', { [LABEL.custom]: 'yes', [LABEL.parent]: 'dpvs:1' }),
      true,
    ],
  ] as const)('%s', (_, candidate, current) =>
    expect(isCurrentImage(candidate, new Set(['runtime:1']), all)).toBe(current),
  );
});
