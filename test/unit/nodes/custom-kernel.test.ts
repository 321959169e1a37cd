import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, it } from 'vitest';
import { STOCK_KERNELS } from '../../../src/core/model/keywords.ts';
import { getImageTag, NODE_IMAGE } from '../../../src/nodes/images/images.ts';
import { kernels } from '../../../src/nodes/kernels/index.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-kernel-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
afterEach(() => {
  delete process.env['LAB_QEMU'];
});
const { qemu } = kernels;
const DEFAULT_IMAGE = { name: 'qemu' };

describe('the QEMU guest kernel', () => {
  it('uses the requested Debian kernel version', () => {
    expect(qemu.getLayer?.([])).toEqual(DEFAULT_IMAGE);
    process.env['LAB_QEMU'] = '6.1';
    expect(qemu.validateCustomBuild?.()).toBeUndefined();
    expect(qemu.getLayer?.([])).toEqual({ ...DEFAULT_IMAGE, arguments: { KERNEL: '6.1' } });
  });

  it('tags a custom kernel by content, ignoring dangling symlinks', () => {
    mkdirSync(join(folder, 'lib/modules/7.0-mine'), { recursive: true });
    writeFileSync(join(folder, 'bzImage'), 'kernel');
    process.env['LAB_QEMU'] = folder;
    expect(qemu.validateCustomBuild?.()).toBeUndefined();
    const tag = () => getImageTag(qemu.getLayer?.([]) ?? NODE_IMAGE);
    const before = tag();
    symlinkSync('/nowhere', join(folder, 'lib/modules/7.0-mine/build'));
    expect(tag()).toBe(before);
    writeFileSync(join(folder, 'bzImage'), 'another kernel');
    expect(tag()).not.toBe(before);
  });

  it('lists exactly the versions that the image can download', () => {
    const cases = readFileSync('images/qemu/kernel/debian.sh', 'utf8').matchAll(/^ *([\d.]+)\) release=/gm);
    expect([...cases].map(([, version]) => version)).toEqual(STOCK_KERNELS);
  });

  it('rejects a version that no Debian release ships', () => {
    process.env['LAB_QEMU'] = '5.9';
    expect(qemu.validateCustomBuild?.()).toMatch(
      /^LAB_QEMU or --qemu specifies kernel 5\.9, which is not in any known Debian release/,
    );
  });

  it.each(['nothing-there', '.'])('reports why the path %s is unusable and requests no custom image', (name) => {
    process.env['LAB_QEMU'] = join(mkdtempSync(join(folder, 'empty-')), name);
    expect(qemu.validateCustomBuild?.()).toMatch(
      /^LAB_QEMU or --qemu specifies \S+, which is missing bzImage or lib\/modules; specify /,
    );
    expect(qemu.getLayer?.([])).toEqual(DEFAULT_IMAGE);
  });
});
