import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach } from 'vitest';
import { type Diagnostic, formatDiagnostic } from '../../src/config/diagnostic.ts';
import { type ImportResult, importLab } from '../../src/config/import/import.ts';
import type { ImportRequest } from '../../src/config/import/read-input.ts';
import { formatConfigLocation } from '../../src/config/keepalived/notes.ts';
import { resolveLab } from '../../src/config/resolve/lab.ts';
import { parseLabSource } from '../../src/config/source.ts';
import { ok } from '../../src/core/errors/result.ts';
import type { Lab } from '../../src/core/model/lab.ts';

const folders: string[] = [];
afterEach(() => {
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true, force: true });
});

/** Writes files to a temporary folder and returns its path. The folder is removed after the test. */
export function writeTempFiles(files: Readonly<Record<string, string | Buffer>>): string {
  const folder = mkdtempSync(join(tmpdir(), 'lvslab-import-'));
  folders.push(folder);
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), content);
  }
  return folder;
}

function validateYaml(yaml: string, written: ImportResult['written']): readonly Diagnostic[] | Lab {
  const source = parseLabSource('lab.yaml', Buffer.from(yaml));
  if (!source.ok) return source.error;
  const lab = resolveLab(source.value, (path) =>
    ok({ bytes: written.find((file) => `./${file.path}` === path)?.bytes ?? Buffer.from(''), mode: 0o644 }),
  );
  return lab.ok ? lab.value : lab.error;
}

/** A successful import: the lab as YAML and resolved, and the warnings with paths relative to the folder. */
export interface ImportedFixture extends Omit<ImportResult, 'warnings'> {
  readonly lab: Lab;
  readonly warnings: readonly string[];
}

interface FixtureOptions extends Pick<ImportRequest, 'environment'> {
  readonly confs?: readonly string[];
  readonly facts?: boolean;
}

/** Writes the files and imports `confs` (default: all of them). Returns the result, or the errors as text. */
export function tryImportFixture(
  files: Readonly<Record<string, string | Buffer>>,
  { confs = Object.keys(files), facts = false, environment }: FixtureOptions = {},
): ImportedFixture | string {
  const folder = writeTempFiles(files);
  const outcome = importLab(
    {
      files: confs.map((c) => join(folder, c)),
      facts: facts ? join(folder, 'facts') : undefined,
      lab: 'made',
      allowOutside: false,
      environment,
    },
    (yaml, written) => {
      const result = validateYaml(yaml, written);
      return 'nodes' in result ? [] : result;
    },
  );
  const stripFolder = (text: string) => text.replaceAll(`${folder}/`, '');
  if (!outcome.ok) return stripFolder(outcome.error.map(formatDiagnostic).join('\n'));
  const lab = validateYaml(outcome.value.yaml, outcome.value.written);
  if (!('nodes' in lab)) throw new Error('the import produced an invalid lab');
  const warnings = outcome.value.warnings.map((l) =>
    stripFolder(`${l.location ? formatConfigLocation(l.location) : ''} ${l.text}`),
  );
  return { ...outcome.value, lab, warnings };
}

/** Like `tryImportFixture`, but throws if the import fails. */
export function importFixture(
  files: Readonly<Record<string, string | Buffer>>,
  options?: FixtureOptions,
): ImportedFixture {
  const result = tryImportFixture(files, options);
  if (typeof result === 'string') throw new Error(result);
  return result;
}

/** Lists each step as its command, fault, expected master or kind. Requests are left out. */
export function listImportedSteps({ lab }: ImportedFixture): readonly string[] {
  return lab.scenario.flatMap((step) => {
    if (step.kind === 'fault') return step.faults.map(({ text }) => text);
    if (step.kind !== 'check') return step.kind;
    const { expect: e } = step;
    if (e.kind === 'run') return e.run.command.startsWith('curl') ? [] : `${e.run.node}: ${e.run.command}`;
    return e.kind === 'master' ? `master ${e.nodes}` : e.kind;
  });
}
