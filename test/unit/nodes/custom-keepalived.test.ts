import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, it } from 'vitest';
import { getNode } from '../../../src/core/model/lookup.ts';
import { getNodeImage } from '../../../src/deploy/kernels/choose-kernels.ts';
import { getImageTag, LIBRARY_CHECK_FILES, NODE_IMAGE, sortInBuildOrder } from '../../../src/nodes/images/images.ts';
import { readBundledLab } from '../../support/lab-fixtures.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-own-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
afterEach(() => {
  delete process.env['LAB_KEEPALIVED'];
});
function getImage(node = 'lb1') {
  const lab = readBundledLab('dr-localnode');
  return getNodeImage(lab, getNode(lab, node), 'host');
}
/** The magic number of an executable; see elf(5). */
const ELF = '\x7fELF';

describe('a custom keepalived', () => {
  it('replaces the default director image with one tagged by content', () => {
    expect(getImage()).toBe(NODE_IMAGE);
    const tags = ['one', 'other'].map((content) => {
      const file = join(folder, content);
      writeFileSync(file, `${ELF}${content}`);
      process.env['LAB_KEEPALIVED'] = file;
      expect(getImage()).toEqual({
        name: 'keepalived',
        parent: NODE_IMAGE,
        customFiles: { keepalived: file },
        projectFiles: LIBRARY_CHECK_FILES,
      });
      return getImageTag(getImage());
    });
    expect(new Set([...tags, getImageTag(NODE_IMAGE)]).size).toBe(3);
  });
  it('uses the Debian package for a version number', () => {
    process.env['LAB_KEEPALIVED'] = '2.2.7';
    expect(sortInBuildOrder([getImage()]).map(({ name }) => name)).toEqual(['node', 'debian-files', 'debian']);
    expect(getImage().source?.arguments).toMatchObject({ PACKAGES: 'keepalived', VERSION: '2.2.7' });
    expect(getImage('client')).toBe(NODE_IMAGE);
  });
  it('is found in a build folder, along with its libraries', () => {
    mkdirSync(join(folder, 'tree/usr/sbin'), { recursive: true });
    const program = join(folder, 'tree/usr/sbin/keepalived');
    const library = join(folder, 'tree/libmagic.so.1');
    for (const file of [program, library, join(folder, 'tree/other')]) writeFileSync(file, ELF);
    writeFileSync(join(folder, 'tree/keepalived'), '#!/bin/sh\n');
    process.env['LAB_KEEPALIVED'] = join(folder, 'tree');
    expect(getImage().customFiles).toEqual({ keepalived: program, 'libmagic.so.1': library });
  });
  it.each([
    ['nothing-there', 'which does not exist'],
    ['empty', 'which contains no keepalived executable'],
    ['script', 'which is not a binary executable (scripts are not supported)'],
  ])('reports why the path %s is unusable', (name, reason) => {
    mkdirSync(join(folder, 'empty'), { recursive: true });
    writeFileSync(join(folder, 'script'), '#!/bin/sh\nexec keepalived "$@"\n');
    process.env['LAB_KEEPALIVED'] = join(folder, name);
    expect(getImage).toThrow(
      `LAB_KEEPALIVED or --keepalived specifies ${join(folder, name)}, ${reason}; specify the executable`,
    );
  });
});
