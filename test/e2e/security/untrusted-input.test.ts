import { createHash } from 'node:crypto';
import { chmodSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { runLab, runLabOk, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const NAME = 'intake';
const folder = setUpLabSuite(NAME, (name) => name === NAME);

/** File names that contain shell metacharacters. */
const SPECIAL_NAMES = [
  "it's.sh",
  'p(1).sh',
  '$(touch pwned).sh',
  '`touch pwned`.sh',
  '; touch "pwned" #.sh',
  '-e two  words.sh',
];

const KERNELS = ['host', 'uml'] as const;

/** Writes a lab that uses each special name as both a setup script and a copied file, on each kernel. */
function writeSpecialNamesLab(scriptOverrides: Readonly<Record<string, string>> = {}): string {
  const nodes = KERNELS.flatMap((kernel, k) =>
    SPECIAL_NAMES.map((name, i) => [
      `${kernel}${i}`,
      {
        kind: 'host',
        kernel,
        lan: `10.0.${k}.${i + 1}`,
        setup: `./${name}`,
        files: { [`/root/${name}`]: `./${name}` },
      },
    ]),
  );
  const file = writeLab(folder, {
    lab: NAME,
    segments: { lan: '10.0.0.0/16', constructor: '10.9.0.0/24' },
    nodes: { ...Object.fromEntries(nodes), constructor: { kind: 'host', constructor: '10.9.0.1' } },
    services: {},
    vrrp: {},
    scenario: [],
  });
  for (const name of SPECIAL_NAMES)
    writeFileSync(join(dirname(file), name), scriptOverrides[name] ?? 'echo ran > /ran\n');
  return file;
}

describe('file names with shell metacharacters', () => {
  beforeAll(async () => void (await runLabOk(['up', writeSpecialNamesLab(), '--no-wait'])), 300_000);
  afterAll(() => runLabOk(['down', NAME]));

  it.each(KERNELS.flatMap((kernel) => SPECIAL_NAMES.map((name, i) => [name, `${kernel}${i}`] as const)))(
    'treats %s as a literal script and file name on %s',
    async (name, node) => {
      const run = (...command: readonly string[]) => runLab(['exec', NAME, node, '--', ...command]);
      expect(await run('cat', '/ran', `/root/${name}`)).toMatchObject({ code: 0, stdout: 'ran\necho ran > /ran\n' });
      expect(await run('ls', '/pwned')).toMatchObject({ code: 2 });
    },
  );
});

it('names a failing script whose name contains shell metacharacters', async () => {
  const { code, stdout, stderr } = await runLab([
    'up',
    writeSpecialNamesLab({ [SPECIAL_NAMES[1] ?? '']: 'true\nfalse\n' }),
    '--no-wait',
  ]);
  expect([code, stdout + stderr]).toEqual([1, expect.stringMatching(/\.\/p\(1\)\.sh:2: "false" exited with code 1/)]);
}, 300_000);

it('treats "constructor" as an ordinary node and segment name', async () => {
  await runLabOk(['up', writeSpecialNamesLab(), '--no-wait']);
  try {
    const listAddresses = async (node: string) =>
      (await runLabOk(['exec', NAME, node, '--', 'ip', '-br', 'address', 'show', 'to', '10.0.0.0/8'])).stdout.match(
        /10\.\S+/g,
      );
    expect(await listAddresses('constructor')).toEqual(['10.9.0.1/24']);
    expect(await listAddresses('host0')).toEqual(['10.0.0.1/16']);
    expect((await runLabOk(['exec', NAME, 'host0', '--', 'ip', '-br', 'link'])).stdout).not.toContain('eth1');
  } finally {
    await runLabOk(['down', NAME]);
  }
}, 300_000);

describe('a user-supplied file', () => {
  /** All 256 byte values, in an order that is not valid UTF-8. */
  const BYTES = Buffer.from(Array.from({ length: 4096 }, (_, i) => (i * 167) % 256));
  const TARGET_PATHS = [
    '/root/bytes',
    '/run/bytes',
    '/run/deep/er/bytes',
    '/var/run/linked',
    '/tmp/bytes',
    '/dev/shm/bytes',
  ];
  const CHECKSUM = createHash('sha256').update(BYTES).digest('hex');

  beforeAll(async () => {
    const files = {
      ...Object.fromEntries(TARGET_PATHS.map((target) => [target, './bytes'])),
      '/root/empty': './empty',
      '/root/program': './program',
      '/root/text': './empty',
    };
    const nodes = KERNELS.map((kernel, k) => [
      kernel,
      { kind: 'host', kernel, lan: `10.0.0.${k + 1}`, files, setup: './setup' },
    ]);
    const file = writeLab(
      folder,
      {
        lab: NAME,
        segments: { lan: '10.0.0.0/16' },
        nodes: Object.fromEntries(nodes),
        services: {},
        vrrp: {},
        scenario: [],
      },
      {
        bytes: BYTES,
        empty: '',
        program: '#!/bin/sh\necho runs\n',
        setup: Buffer.concat([
          Buffer.from('cat /run/bytes > /root/copy\nprintf %s "'),
          Buffer.from([0xff, 0xfe]),
          Buffer.from('" > /root/output\n'),
        ]),
      },
    );
    for (const [name, mode] of Object.entries({ program: 0o750, empty: 0o604 }))
      chmodSync(join(dirname(file), name), mode);
    await runLabOk(['up', file, '--no-wait']);
  }, 300_000);
  afterAll(() => runLabOk(['down', NAME]));

  const run = (node: string, ...command: readonly string[]) => runLab(['exec', NAME, node, '--', ...command]);

  it.each(KERNELS)('is copied byte for byte before the setup script runs (%s kernel)', async (node) => {
    const { stdout } = await run(node, 'sha256sum', ...TARGET_PATHS, '/root/copy');
    expect(stdout.trim().split('\n')).toEqual(
      [...TARGET_PATHS, '/root/copy'].map((target) => `${CHECKSUM}  ${target}`),
    );
  });

  it.each(KERNELS)('can be empty and keeps its mode (%s kernel)', async (node) => {
    expect(
      await run(node, 'stat', '-c', '%s %a %U', '/root/empty', '/root/text', '/root/bytes', '/root/program'),
    ).toMatchObject({
      stdout: '0 604 root\n0 604 root\n4096 644 root\n20 750 root\n',
    });
    expect(await run(node, '/root/program')).toMatchObject({ code: 0, stdout: 'runs\n' });
    expect(await run(node, 'stat', '-c', '%a %F', '/tmp', '/var/run')).toMatchObject({
      stdout: expect.stringMatching(/^1777 directory\n\d+ symbolic link\n$/),
    });
  });

  it.each(KERNELS)('runs unmodified as a script even if it is not valid UTF-8 (%s kernel)', async (node) =>
    expect((await run(node, 'od', '-An', '-tx1', '/root/output')).stdout.trim()).toBe('ff fe'),
  );
});
