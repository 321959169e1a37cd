import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, afterEach, describe, expect, it } from 'vitest';
import { imageTag, LACKS, NODE } from '../../src/engine/images.ts';
import { readLab } from '../../src/lab/read.ts';
import { partOf } from '../../src/layout/part-of.ts';
import { nodeOf } from '../../src/model/lookup.ts';
import { ownFrrChecks, whyNoFrr, withOwnFrr } from '../../src/nodes/own-frr.ts';
import { imageOfNode, imagesOf } from '../../src/plan/choose-kernels.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-own-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
afterEach(() => {
  delete process.env['LAB_FRR'];
});

const ELF = '\x7fELF and more';
/** Writes a fake FRR build, points LAB_FRR at it and returns its folder. */
function build(name: string, files: Readonly<Record<string, string>>): string {
  for (const [file, content] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name, file)), { recursive: true });
    writeFileSync(join(folder, name, file), content);
  }
  process.env['LAB_FRR'] = join(folder, name);
  return join(folder, name);
}
const WHOLE = { 'sbin/mgmtd': ELF, 'sbin/zebra': ELF, 'sbin/ospfd': ELF, 'lib/libfrr.so.0': ELF };

describe('a custom FRR', () => {
  it('adds binaries and libraries from any subfolder to the image, but not wrapper scripts', () => {
    expect(withOwnFrr(NODE)).toBe(NODE);
    const at = build('tree', {
      'zebra/zebra': '#!/bin/sh\n',
      'zebra/.libs/zebra': ELF,
      'mgmtd/.libs/mgmtd': ELF,
      'lib/.libs/libfrr.so.0': ELF,
      'lib/.libs/libfrr.so.0.0.0': ELF,
      'lib/.libs/libfrr.a': ELF,
      'doc/zebra.rst': 'text',
    });
    expect(whyNoFrr()).toBeUndefined();
    expect(withOwnFrr(NODE)).toEqual({
      name: 'frr',
      on: NODE,
      brings: {
        'libfrr.so.0': join(at, 'lib/.libs/libfrr.so.0'),
        mgmtd: join(at, 'mgmtd/.libs/mgmtd'),
        zebra: join(at, 'zebra/.libs/zebra'),
      },
      holds: LACKS,
    });
    const tag = imageTag(withOwnFrr(NODE));
    writeFileSync(join(at, 'zebra/.libs/zebra'), `${ELF}, built again`);
    expect(imageTag(withOwnFrr(NODE))).not.toBe(tag);
  });

  it('checks the libraries of only the daemons that it provides', () => {
    expect(ownFrrChecks(['mgmtd', 'zebra', 'bgpd'])).toEqual([]);
    build('whole', WHOLE);
    expect(ownFrrChecks(['mgmtd', 'zebra', 'bgpd']).map((c) => c.file)).toEqual(['/opt/frr/mgmtd', '/opt/frr/zebra']);
  });

  it('uses the Debian package for a version number, without mgmtd before 9.0', () => {
    const read = readLab('labs/fnat-ospf/lab.yaml');
    if (!read.ok) throw new Error('the lab file is invalid');
    const programs = (version: string) => {
      process.env['LAB_FRR'] = version;
      expect(whyNoFrr()).toBeUndefined();
      expect(withOwnFrr(NODE)).toEqual({ name: 'debian', on: NODE, arguments: { PROGRAM: 'frr', VERSION: version } });
      return Object.entries(partOf(read.value, nodeOf(read.value, 'switch')).programs).map(([n, p]) => [n, ...p.after]);
    };
    expect(programs('10.3')).toEqual([['mgmtd'], ['zebra', 'mgmtd'], ['ospfd', 'zebra']]);
    expect(programs('8.4.4')).toEqual([['zebra'], ['ospfd', 'zebra']]);
  });

  it('is installed only on nodes that run FRR', () => {
    const read = readLab('labs/fnat-ospf/lab.yaml');
    if (!read.ok) throw new Error('the lab file is invalid');
    const lab = read.value;
    build('whole', WHOLE);
    const own = lab.nodes.filter((n) => imageOfNode(lab, n, 'host').name === 'frr').map((n) => n.kind);
    expect(new Set(own)).toEqual(new Set(['director', 'switch']));
    expect(imagesOf(lab).map((i) => i.name)).toContain('frr');
  });

  it.each([
    ['nothing-there', 'which is no folder'],
    ['whole/sbin/zebra', 'which is no folder'],
    ['whole/lib', 'in which there is no program mgmtd and no zebra'],
  ])('reports why the path %s is unusable', (name, why) => {
    build('whole', WHOLE);
    process.env['LAB_FRR'] = join(folder, name);
    expect(whyNoFrr()).toContain(`LAB_FRR or --frr names ${join(folder, name)}, ${why}`);
    const read = readLab('labs/fnat-ospf/lab.yaml');
    expect(() => read.ok && imagesOf(read.value)).toThrow(/FRR is not available/);
  });
});
