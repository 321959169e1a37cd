/** Tests which nodes use an application server image, and what that image is based on. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, it } from 'vitest';
import { describeDeferredImages } from '../../../src/app/cli/commands/images.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import { getLabImages, getNodeImage, getPrerequisiteImages } from '../../../src/deploy/kernels/choose-kernels.ts';
import { getImageTag, type Image } from '../../../src/nodes/images/images.ts';
import { listCurrentImages, listProjectImages } from '../../../src/programs/drivers/index.ts';
import { readBundledLab } from '../../support/lab-fixtures.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-own-'));
for (const name of ['keepalived', 'mgmtd', 'zebra']) writeFileSync(join(folder, name), '\x7fELF, a program');
afterAll(() => rmSync(folder, { recursive: true, force: true }));
afterEach(() => {
  for (const name of ['LAB_FRR', 'LAB_KEEPALIVED']) delete process.env[name];
});

/** Returns the name of an image followed by the names of its base images. */
const imageChain = ({ name, parent }: Image): readonly string[] => [name, ...(parent ? imageChain(parent) : [])];
const tags = (images: readonly Image[]) => images.map(getImageTag);

describe('an optional application server image', () => {
  const mysql = readBundledLab('tun-mysql');

  it('is used only by the real servers, with any kernel', () => {
    const chainsByNode = (kernel: 'host' | 'qemu') =>
      mysql.nodes.map((n) => [n.name, ...imageChain(getNodeImage(mysql, n, kernel))]);
    const others = ['client', 'director1', 'director2'];
    const realServers = ['rs1', 'rs2', 'rs3'];
    expect(chainsByNode('host')).toEqual([
      ...others.map((n) => [n, 'node']),
      ...realServers.map((n) => [n, 'mariadb', 'node']),
    ]);
    expect(chainsByNode('qemu')).toEqual([
      ...others.map((n) => [n, 'qemu', 'node']),
      ...realServers.map((n) => [n, 'mariadb', 'qemu', 'node']),
    ]);
    const web = readBundledLab('dr-one-arm');
    expect(new Set(web.nodes.flatMap((n) => imageChain(getNodeImage(web, n, 'host'))))).toEqual(new Set(['node']));
  });

  it('is prepared in advance for multi-lab runs that need it', () => {
    for (const images of [getLabImages, getPrerequisiteImages]) {
      expect(images(mysql).map((i) => i.name)).toContain('mariadb');
      expect(images(readBundledLab('dr-one-arm')).map((i) => i.name)).not.toContain('mariadb');
    }
  });

  it('is layered below custom binaries on a director that is also a real server', () => {
    const withLocalMysql = (name: string): Lab => {
      const lab = readBundledLab(name);
      const local = lab.services.map((s) => ({
        ...s,
        app: 'mysql' as const,
        realServers: s.realServers.map((r) => ({ ...r, node: 'lb1' })),
      }));
      return { ...lab, services: local };
    };
    const directorChain = (lab: Lab) => imageChain(getNodeImage(lab, getNode(lab, 'lb1'), 'qemu'));
    process.env['LAB_KEEPALIVED'] = join(folder, 'keepalived');
    expect(directorChain(withLocalMysql('dr-localnode'))).toEqual(['keepalived', 'mariadb', 'qemu', 'node']);
    process.env['LAB_FRR'] = folder;
    expect(directorChain(withLocalMysql('dr-ospf'))).toEqual(['frr', 'keepalived', 'mariadb', 'qemu', 'node']);
  });

  it('is a project image and survives pruning of outdated images', () => {
    expect(listProjectImages().map((i) => i.name)).toContain('mariadb');
    const nodeImages = mysql.nodes.flatMap((n) => [getNodeImage(mysql, n, 'host'), getNodeImage(mysql, n, 'qemu')]);
    expect(tags(listCurrentImages())).toEqual(expect.arrayContaining(tags(nodeImages)));
  });

  it('is listed as deferred by `lab images build`', () => {
    const states = ['node', 'mariadb', 'qemu'].map((name) => ({ name, tag: name, present: name === 'node', bytes: 0 }));
    expect(describeDeferredImages(states)).toEqual([
      expect.stringMatching(/: mariadb, qemu; run `lab images build --all` to build them now/),
    ]);
    expect(describeDeferredImages(states.slice(0, 1))).toEqual([]);
  });
});
