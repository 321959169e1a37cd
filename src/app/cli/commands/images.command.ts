import { booleanFlag, commonFlags, defineCommand, requiredArgument, stringFlag } from '../define-command.ts';

const registryFlag = () =>
  stringFlag('--registry <registry>', 'Image registry, as HOST[:PORT][/FOLDER] (default: $LAB_REGISTRY)');

const DIGEST_NOTES = [
  'Pulled images are verified against the digests recorded at push time in images/pushed.json (override with $LAB_PUSHED).',
  'An image is rejected if its digest differs or was never recorded.',
];

export const imagesListCommand = defineCommand({
  name: 'list',
  summary: 'List images and whether the engine has them',
  arguments: {},
  flags: { json: commonFlags.json() },
  examples: ['lab images list'],
  run: async (_, options) => (await import('./images.ts')).runImagesList(options),
});

export const imagesBuildCommand = defineCommand({
  name: 'build',
  summary: 'Pull or build missing images',
  arguments: {},
  flags: {
    all: booleanFlag('--all', 'Include rarely used images: MariaDB, a stock kernel and the DPVS dependencies'),
    verbose: booleanFlag('--verbose', 'Show the full build output'),
    registry: registryFlag(),
  },
  notes: [
    'Without --all, the remaining images are built on first use, which needs a Debian mirror or a registry. Use --all before going offline.',
  ],
  examples: [
    'lab images build',
    'lab images build --all --verbose',
    'lab images build --registry registry.example.org/lab',
  ],
  run: async (_, options) => (await import('./images.ts')).runImagesBuild(options),
});

export const imagesPushCommand = defineCommand({
  name: 'push',
  summary: 'Push images to a registry and record their digests',
  arguments: {},
  flags: { registry: registryFlag() },
  notes: ['Images with custom programs or kernels are not pushed. Missing images are reported and skipped.'],
  examples: ['lab images push --registry 127.0.0.1:5000'],
  run: async (_, options) => (await import('./images.ts')).runImagesPush(options),
});

export const imagesPullCommand = defineCommand({
  name: 'pull',
  summary: 'Pull missing images from a registry',
  arguments: {},
  flags: { registry: registryFlag() },
  notes: DIGEST_NOTES,
  examples: ['lab images pull --registry 127.0.0.1:5000'],
  run: async (_, options) => (await import('./images.ts')).runImagesPull(options),
});

export const imagesSaveCommand = defineCommand({
  name: 'save',
  summary: 'Save images to a tar archive',
  arguments: { file: requiredArgument('<file>', 'Archive to create, in `docker save` format', 'file') },
  flags: {},
  notes: ['Images with custom programs or kernels are not saved.'],
  examples: ['lab images save images.tar'],
  run: async ({ file }) => (await import('./images.ts')).runImagesSave(file),
});

export const imagesLoadCommand = defineCommand({
  name: 'load',
  summary: 'Load images from an archive created by `lab images save`',
  arguments: { file: requiredArgument('<file>', 'Archive to load', 'file') },
  flags: {},
  notes: [
    'Archives with unrelated images or from another version are rejected. Load only archives you trust: their contents run in the nodes.',
  ],
  examples: ['lab images load images.tar'],
  run: async ({ file }) => (await import('./images.ts')).runImagesLoad(file),
});

export const imagesPruneCommand = defineCommand({
  name: 'prune',
  summary: 'Remove unused images from other lvslab versions',
  arguments: {},
  flags: {},
  notes: [
    'Removes only images created by `lab` (identified by name and label) and stages left over from killed builds.',
    'Do not run this during a build: the build would lose its intermediate stages.',
  ],
  examples: ['lab images prune'],
  run: async () => (await import('./images.ts')).runImagesPrune(),
});
