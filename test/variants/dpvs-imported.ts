/** Imports configurations of DPVS and tests them without edits. */
import { readFileSync } from 'node:fs';
import { expect } from 'vitest';
import { listProblems } from '../support/cli.ts';
import { type Files, importOwnFiles, writeOwnFiles } from '../support/own-files.ts';
import type { Variant } from '../support/variant.ts';

const read = (fixture: string) => readFileSync(`test/fixtures/dpvs/${fixture}`, 'utf8');

/** `problems` must match the lines `ID SUBJECT: ACTUAL` of the checks that did not pass. Without it, there are none. */
function toVariant(title: string, files: Files, problems?: RegExp, options: readonly string[] = []): Variant {
  return {
    title,
    needsDpvs: true,
    async write(folder) {
      writeOwnFiles(folder, files);
      return [await importOwnFiles(folder, Object.keys(files)), '--bail', ...options];
    },
    verify({ code, results, output }) {
      expect(listProblems({ results }).join('\n'), output).toMatch(problems ?? /^$/);
      expect(code, output).toBe(problems ? 1 : 0);
    },
  };
}

function omitLines(title: string, fixture: string, lines: RegExp, problems: RegExp): Variant {
  return toVariant(title, { [fixture]: read(fixture).replace(lines, '') }, problems);
}

/** Returns the files of a master, and of a backup with a lower priority and other changes. */
function renderPair(fixture: string, change: (backup: string) => string): Files {
  const master = read(fixture);
  return { 'master.conf': master, 'backup.conf': change(master.replaceAll('priority 120', 'priority 100')) };
}

const renderFixedSnatPair = (last: string) =>
  renderPair('snat-fixed.conf', (backup) => backup.replace('113.7', '113.8').replace('10.7.0.31', last));

/** With the hang of rs1 and the failure of rs2 alone, the recording would be too large. */
const FEWER_SERVER_FAULTS = ['--grep', '^(?!.*on rs1 hangs|(?!.*on rs1).*on rs2 is stopped)'];

export const DPVS_IMPORTED_VARIANTS: readonly Variant[] = [
  toVariant('keepalived.conf passes', { 'keepalived.conf': read('keepalived.conf') }, undefined, FEWER_SERVER_FAULTS),
  ...['snat.conf', 'snat-pair.conf', 'rules.sh'].map((file) => toVariant(`${file} passes`, { [file]: read(file) })),
  omitLines('a service has no group of LIPs', 'keepalived.conf', /.*laddr_group_name.*/, /service\.responds/),
  omitLines('a service has no LIP', 'rules.sh', /.* -Pt .*/, /service\.responds/),
  omitLines('an address has no port pool', 'rules.sh', / sapool/, /snat\.tcp/),
  toVariant(
    'the backup translates too small a range',
    renderPair('snat-pair.conf', (backup) => backup.replace('-10.7.0.31', '-10.7.0.23')),
    /^snat\.tcp/m,
  ),
  toVariant('the backup translates the same range to its own address', renderFixedSnatPair('10.7.0.31')),
  toVariant(
    'the backup translates too small a range to its own address',
    renderFixedSnatPair('10.7.0.23'),
    /snat\.tcp/,
  ),
  toVariant(
    'the backup lacks the deny list of the master',
    renderPair('keepalived.conf', (backup) =>
      backup
        .replace(/.*daddr_group_name.*/, '')
        .replace('200-203', '204-207')
        .replaceAll('bindto 10.7.0.1', 'bindto 10.7.0.2'),
    ),
    /^table\.access .* allows all and denies none/,
  ),
];
