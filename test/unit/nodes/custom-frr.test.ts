import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, afterEach, describe, expect, it } from 'vitest';
import { buildNodeConfig } from '../../../src/cluster/provision/build-node-config.ts';
import { readLab } from '../../../src/config/read.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import { getLabImages, getNodeImage } from '../../../src/deploy/kernels/choose-kernels.ts';
import { getImageTag, LIBRARY_CHECK_FILES, NODE_IMAGE } from '../../../src/nodes/images/images.ts';
import { getCustomFrrChecks } from '../../../src/programs/frr/builds.ts';
import { FRR_GENERATED_FILES } from '../../../src/programs/frr/generated-files.ts';
import { readBundledLab } from '../../support/lab-fixtures.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-own-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
afterEach(() => {
  delete process.env['LAB_FRR'];
});

const ELF = '\x7fELF and more';
/** Writes a fake FRR build, points LAB_FRR at it and returns its folder. */
function useFakeBuild(name: string, files: Readonly<Record<string, string>>): string {
  for (const [file, content] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name, file)), { recursive: true });
    writeFileSync(join(folder, name, file), content);
  }
  process.env['LAB_FRR'] = join(folder, name);
  return join(folder, name);
}
const COMPLETE_BUILD = { 'sbin/mgmtd': ELF, 'sbin/zebra': ELF, 'sbin/ospfd': ELF, 'lib/libfrr.so.0': ELF };

const loadRouter = () => {
  const lab = readBundledLab('fnat-ospf');
  return [lab, getNode(lab, 'switch')] as const;
};
const getImage = () => getNodeImage(...loadRouter(), 'host');

describe('a custom FRR', () => {
  it('adds binaries and libraries from any subfolder to the image, but not wrapper scripts', () => {
    expect(getImage()).toBe(NODE_IMAGE);
    const buildFolder = useFakeBuild('tree', {
      'zebra/zebra': '#!/bin/sh\n',
      'zebra/.libs/zebra': ELF,
      'mgmtd/.libs/mgmtd': ELF,
      'lib/.libs/libfrr.so.0': ELF,
      'lib/.libs/libfrr.so.0.0.0': ELF,
      'lib/.libs/libfrr.a': ELF,
      'doc/zebra.rst': 'text',
    });
    expect(getImage()).toEqual({
      name: 'frr',
      parent: NODE_IMAGE,
      customFiles: {
        'libfrr.so.0': join(buildFolder, 'lib/.libs/libfrr.so.0'),
        mgmtd: join(buildFolder, 'mgmtd/.libs/mgmtd'),
        zebra: join(buildFolder, 'zebra/.libs/zebra'),
      },
      projectFiles: LIBRARY_CHECK_FILES,
    });
    const tag = getImageTag(getImage());
    writeFileSync(join(buildFolder, 'zebra/.libs/zebra'), `${ELF}, built again`);
    expect(getImageTag(getImage())).not.toBe(tag);
  });

  it('checks the libraries of only the daemons that it provides', () => {
    expect(getCustomFrrChecks(['mgmtd', 'zebra', 'bgpd'], '10.3')).toEqual([]);
    const build = useFakeBuild('whole', COMPLETE_BUILD);
    expect(getCustomFrrChecks(['mgmtd', 'zebra', 'bgpd'], build).map((c) => c.file)).toEqual([
      '/opt/frr/mgmtd',
      '/opt/frr/zebra',
    ]);
  });

  it('uses the Debian package for a version number, without mgmtd before 9.0', () => {
    const result = readLab('labs/fnat-ospf/lab.yaml');
    if (!result.ok) throw new Error('the lab file is invalid');
    const programs = (version: string) => {
      process.env['LAB_FRR'] = version;
      expect(getImage().source?.arguments).toMatchObject({ PACKAGES: 'frr', VERSION: version });
      return Object.entries(buildNodeConfig(result.value, getNode(result.value, 'switch')).programs).map(([n, p]) => [
        n,
        ...p.after,
      ]);
    };
    expect(programs('10.7')).toEqual([['mgmtd'], ['zebra', 'mgmtd'], ['ospfd', 'zebra']]);
    expect(programs('8.4.4')).toEqual([['zebra'], ['ospfd', 'zebra']]);
  });

  it('is installed only on nodes that run FRR', () => {
    const result = readLab('labs/fnat-ospf/lab.yaml');
    if (!result.ok) throw new Error('the lab file is invalid');
    const lab = result.value;
    useFakeBuild('whole', COMPLETE_BUILD);
    const kindsWithFrr = lab.nodes.filter((n) => getNodeImage(lab, n, 'host').name === 'frr').map((n) => n.kind);
    expect(new Set(kindsWithFrr)).toEqual(new Set(['director', 'switch']));
    expect(getLabImages(lab).map((i) => i.name)).toContain('frr');
  });

  it.each([
    ['nothing-there', 'which is not a folder'],
    ['whole/sbin/zebra', 'which is not a folder'],
    ['whole/lib', 'which does not contain mgmtd or zebra'],
  ])('reports why the path %s is unusable', (name, reason) => {
    useFakeBuild('whole', COMPLETE_BUILD);
    process.env['LAB_FRR'] = join(folder, name);
    expect(getImage).toThrow(`LAB_FRR or --frr specifies ${join(folder, name)}, ${reason}`);
    const result = readLab('labs/fnat-ospf/lab.yaml');
    expect(() => result.ok && getLabImages(result.value)).toThrow(/FRR is not available/);
  });
});

it('tells a changed value in a generated file from a missing line', () => {
  const path = '/etc/frr/bgpd.conf';
  const comparison = {
    node: getNode(readBundledLab('dr-bgp'), 'lb1'),
    generate: () => ({ [path]: 'router bgp 65001\n timers bgp 1 3\n network 10.0.0.1/32\n' }),
  } as unknown as Parameters<typeof FRR_GENERATED_FILES.compare>[1];
  const output = `${path}:router bgp 65001\n${path}: timers bgp 60 180\n`;
  expect(FRR_GENERATED_FILES.compare(output, comparison).map(({ text }) => text)).toEqual([
    `${path} has "timers bgp 60 180" instead of "timers bgp 1 3"`,
    `${path} is missing "network 10.0.0.1/32"`,
  ]);
});
