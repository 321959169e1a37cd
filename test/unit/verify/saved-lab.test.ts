import { join } from 'node:path';
import { expect, it } from 'vitest';
import { importArguments } from '../../../src/app/cli/commands/import.ts';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import { redactLab } from '../../../src/verify/results/saved-lab.ts';
import { decodeLayers } from '../../support/decode-report.ts';
import { writeFiles } from '../../support/host-folders.ts';
import { writeTempFiles } from '../../support/import-fixtures.ts';
import { MARKED_CLUSTERS, MARKER, type MarkedCluster } from '../../support/marked-files.ts';

function loadCluster({ files, args }: MarkedCluster) {
  const folder = writeFiles(writeTempFiles({}), files);
  const paths = args.map((arg) => join(folder, arg));
  const [argument = ''] = importArguments(paths, {}, () => undefined);
  return loadLab(argument);
}

function listMarkers(value: unknown): readonly string[] {
  const texts = decodeLayers(Buffer.from(JSON.stringify(value)));
  return [...new Set(texts.join('\n').match(MARKER))];
}

it.each(Object.entries(MARKED_CLUSTERS))('saves no marker of the files of %s', (_, cluster) => {
  const lab = loadCluster(cluster);
  expect(listMarkers(lab)).not.toEqual([]);
  expect(listMarkers(redactLab(lab))).toEqual([]);
});

it('leaves out a field that it does not know, and a file in a field that it keeps', () => {
  const lab = loadCluster(MARKED_CLUSTERS['lab file']);
  const file = { path: 'new.conf', base64: Buffer.from('a line with Zq7xFile').toString('base64'), mode: 0o644 };
  const extended = {
    ...lab,
    newText: 'Zq7xLab',
    nodes: lab.nodes.map((node) => ({ ...node, newText: 'Zq7xNode' })),
    services: lab.services.map((service) => ({ ...service, newFile: file })),
  };
  expect(listMarkers(redactLab(extended))).toEqual([]);
});
