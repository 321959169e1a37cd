import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { ALL_EVIDENCE, runLab } from '../../support/cli.ts';
import { findInReport } from '../../support/decode-report.ts';
import { writeFiles } from '../../support/host-folders.ts';
import { writeTempFiles } from '../../support/import-fixtures.ts';
import { MARKED_CLUSTERS, MARKER } from '../../support/marked-files.ts';

// A unit test searches the lab.json of every cluster. These add the logs, the captures, the recording and the page.
const CLUSTERS = ['keepalived', 'ldirectord', 'haproxy', 'nginx', 'frr', 'lab file', 'hosts'] as const;
/** A firewall needs an image with kernel modules, which may have to be built. */
const TIMEOUT_MS = 600_000;

it.each(CLUSTERS)(
  'writes no marker of the files of %s to any file of the report',
  async (name) => {
    const { files, args } = MARKED_CLUSTERS[name];
    const cwd = writeFiles(writeTempFiles({}), files);
    const report = join(writeTempFiles({}), 'report');
    const { stdout, stderr } = await runLab(
      ['test', ...args, '--grep', 'correctly', ...ALL_EVIDENCE, '--report', report],
      {
        cwd,
      },
    );
    expect(existsSync(join(report, 'recording.ndjson')), stdout + stderr).toBe(true);
    expect(findInReport(report, new RegExp(MARKER.source))).toEqual([]);
  },
  TIMEOUT_MS,
);
