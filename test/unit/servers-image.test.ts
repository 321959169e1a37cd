/** Tests which nodes use an application server image, and what that image is based on. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, it } from 'vitest';
import { madeLater } from '../../src/commands/images.ts';
import { currentImages, projectImages } from '../../src/drivers/index.ts';
import { type Image, imageTag } from '../../src/engine/images.ts';
import { readLab } from '../../src/lab/read.ts';
import type { Lab } from '../../src/model/lab.ts';
import { nodeOf } from '../../src/model/lookup.ts';
import { imageOfNode, imagesBefore, imagesOf } from '../../src/plan/choose-kernels.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-own-'));
writeFileSync(join(folder, 'keepalived'), '\x7fELF, a program');
afterAll(() => rmSync(folder, { recursive: true, force: true }));
afterEach(() => {
  for (const name of ['LAB_FRR', 'LAB_KEEPALIVED']) delete process.env[name];
});

function labOf(name: string): Lab {
  const read = readLab(`labs/${name}/lab.yaml`);
  if (!read.ok) throw new Error(JSON.stringify(read.error));
  return read.value;
}

/** Returns the name of an image followed by the names of its base images. */
const names = ({ name, on }: Image): readonly string[] => [name, ...(on ? names(on) : [])];
const tags = (images: readonly Image[]) => images.map(imageTag);

describe('an optional application server image', () => {
  const mysql = labOf('tun-mysql');

  it('is used only by the real servers, with any kernel', () => {
    const of = (kernel: 'host' | 'qemu') => mysql.nodes.map((n) => [n.name, ...names(imageOfNode(mysql, n, kernel))]);
    const others = ['client', 'director1', 'director2'];
    const real = ['rs1', 'rs2', 'rs3'];
    expect(of('host')).toEqual([...others.map((n) => [n, 'node']), ...real.map((n) => [n, 'mariadb', 'node'])]);
    expect(of('qemu')).toEqual([
      ...others.map((n) => [n, 'qemu', 'node']),
      ...real.map((n) => [n, 'mariadb', 'qemu', 'node']),
    ]);
    const web = labOf('dr-one-arm');
    expect(new Set(web.nodes.flatMap((n) => names(imageOfNode(web, n, 'host'))))).toEqual(new Set(['node']));
  });

  it('is prepared in advance for multi-lab and fleet runs that need it', () => {
    for (const images of [imagesOf, imagesBefore]) {
      expect(images(mysql).map((i) => i.name)).toContain('mariadb');
      expect(images(labOf('dr-one-arm')).map((i) => i.name)).not.toContain('mariadb');
    }
  });

  it('is layered below custom binaries on a director that is also a real server', () => {
    const both = (name: string): Lab => {
      const lab = labOf(name);
      const local = lab.services.map((s) => ({
        ...s,
        app: 'mysql' as const,
        reals: s.reals.map((r) => ({ ...r, node: 'lb1' })),
      }));
      return { ...lab, services: local };
    };
    const of = (lab: Lab) => names(imageOfNode(lab, nodeOf(lab, 'lb1'), 'qemu'));
    process.env['LAB_KEEPALIVED'] = join(folder, 'keepalived');
    expect(of(both('dr-localnode'))).toEqual(['keepalived', 'mariadb', 'qemu', 'node']);
    process.env['LAB_FRR'] = folder;
    expect(of(both('dr-ospf'))).toEqual(['frr', 'keepalived', 'mariadb', 'qemu', 'node']);
  });

  it('is a project image and survives pruning of outdated images', () => {
    expect(projectImages().map((i) => i.name)).toContain('mariadb');
    const made = mysql.nodes.flatMap((n) => [imageOfNode(mysql, n, 'host'), imageOfNode(mysql, n, 'qemu')]);
    expect(tags(currentImages())).toEqual(expect.arrayContaining(tags(made)));
  });

  it('is listed as deferred by `lab images build`', () => {
    const states = ['node', 'mariadb', 'qemu'].map((name) => ({ name, tag: name, present: name === 'node', bytes: 0 }));
    expect(madeLater(states)).toEqual([
      expect.stringMatching(/: mariadb, qemu; `lab images build --all` makes them now/),
    ]);
    expect(madeLater(states.slice(0, 1))).toEqual([]);
  });
});
