import { common, given, one, text, verb } from './verb.ts';

const registry = () =>
  text('--registry <registry>', 'Image registry, as HOST[:PORT][/FOLDER] (default: $LAB_REGISTRY)');

const PROOF = [
  'Pulled images are verified against the digests recorded at push time in images/pushed.json (override with $LAB_PUSHED).',
  'An image is rejected if its digest differs or was never recorded.',
];

export const list = verb({
  name: 'list',
  summary: 'List images and whether the engine has them',
  arguments: {},
  flags: { json: common.json() },
  examples: ['lab images list'],
  run: async (_, options) => (await import('./images.ts')).list(options),
});

export const build = verb({
  name: 'build',
  summary: 'Pull or build missing images',
  arguments: {},
  flags: {
    all: given('--all', 'Include rarely used images: MariaDB, a stock kernel and the DPVS dependencies'),
    verbose: given('--verbose', 'Show the full build output'),
    registry: registry(),
  },
  notes: [
    'Without --all, the remaining images are built on first use, which needs a Debian mirror or a registry. Use --all before going offline.',
  ],
  examples: [
    'lab images build',
    'lab images build --all --verbose',
    'lab images build --registry registry.example.org/lab',
  ],
  run: async (_, options) => (await import('./images.ts')).build(options),
});

export const push = verb({
  name: 'push',
  summary: 'Push images to a registry and record their digests',
  arguments: {},
  flags: { registry: registry() },
  notes: ['Images with custom programs or kernels are not pushed. Missing images are reported and skipped.'],
  examples: ['lab images push --registry 127.0.0.1:5000'],
  run: async (_, options) => (await import('./images.ts')).push(options),
});

export const pull = verb({
  name: 'pull',
  summary: 'Pull missing images from a registry',
  arguments: {},
  flags: { registry: registry() },
  notes: PROOF,
  examples: ['lab images pull --registry 127.0.0.1:5000'],
  run: async (_, options) => (await import('./images.ts')).pull(options),
});

export const save = verb({
  name: 'save',
  summary: 'Save images to a tar archive',
  arguments: { file: one('<file>', 'Archive to create, in `docker save` format', 'file') },
  flags: {},
  notes: ['Images with custom programs or kernels are not saved.'],
  examples: ['lab images save images.tar'],
  run: async ({ file }) => (await import('./images.ts')).save(file),
});

export const load = verb({
  name: 'load',
  summary: 'Load images from an archive created by `lab images save`',
  arguments: { file: one('<file>', 'Archive to load', 'file') },
  flags: {},
  notes: [
    'Archives with unrelated images or from another version are rejected. Load only archives you trust: their contents run in the nodes.',
  ],
  examples: ['lab images load images.tar'],
  run: async ({ file }) => (await import('./images.ts')).load(file),
});

export const prune = verb({
  name: 'prune',
  summary: 'Remove unused images from other lvslab versions',
  arguments: {},
  flags: {},
  notes: [
    'Removes only images created by `lab` (identified by name and label) and stages left over from killed builds.',
    'Do not run this during a build: the build would lose its intermediate stages.',
  ],
  examples: ['lab images prune'],
  run: async () => (await import('./images.ts')).prune(),
});
