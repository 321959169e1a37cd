import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { LabFiles } from '../../../src/app/live/lab-files.ts';

const LAB = readFileSync('labs/dr-one-arm/lab.yaml', 'utf8').replace(/^lab: .*/m, 'lab: mine');

describe('lab files in the live page', () => {
  let folder = '';
  let path = '';
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'lvslab-files-'));
    mkdirSync(join(folder, 'own'));
    path = join(folder, 'own', 'lab.yaml');
    writeFileSync(path, LAB);
  });
  afterEach(() => rmSync(folder, { recursive: true, force: true }));

  it('lists bundled labs and command-line labs by lab name', () => {
    const files = new LabFiles([join(folder, 'own')]);
    expect(files.available.map(({ name }) => name)).toEqual(expect.arrayContaining(['mine', 'dr-one-arm']));
    expect(files.resolveArgument('mine')).toBe(join(folder, 'own'));
    expect(files.resolveArgument('dr-one-arm')).toBe('dr-one-arm');
    writeFileSync(path, 'nodes: 3\n');
    expect(files.available).toContainEqual({
      name: 'dr-one-arm',
      description: 'Direct routing, one-arm',
      isBundled: true,
      group: 'DPVS tutorial',
    });
    expect(files.available.find(({ isBundled }) => isBundled)?.name).toBe('fnat-two-arm');
    expect(files.available).toContainEqual({ name: 'mine', description: '', isBundled: false });
    expect(new LabFiles([path]).available.map(({ name }) => name)).toContain('own');
  });

  it.each(['../labs/dr-one-arm', '/etc/passwd', './labs/dr-one-arm/lab.yaml', 'dr-one-arm/../dr-one-arm', '', '..'])(
    'rejects the path "%s" as a lab name',
    (name) => expect(() => new LabFiles([]).resolveArgument(name)).toThrow('not found in labs/'),
  );
});
