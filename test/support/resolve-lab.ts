import { randomUUID } from 'node:crypto';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { loadLab } from '../../src/config/derive/derive.ts';
import type { LabOverrides, ReferencedFileReader } from '../../src/config/resolve/resolver.ts';
import type { LabSource } from '../../src/config/source.ts';
import type { Diagnostic } from '../../src/core/errors/diagnostic.ts';
import { ok, type Result } from '../../src/core/errors/result.ts';
import type { Lab } from '../../src/core/model/lab.ts';

/** The same for every lab, because a model has the paths of its files. */
const FOLDER = join(tmpdir(), `lvslab-files-${randomUUID()}`);

/** Loads a lab whose files come from a function. The programs' files are in a temporary folder while it loads. */
export function resolveLab(
  source: LabSource,
  readFile: ReferencedFileReader,
  overrides?: LabOverrides,
): Result<Lab, readonly Diagnostic[]> {
  const locate = (name: string) => {
    const file = readFile(name, false);
    if (!file.ok) return file;
    const path = join(FOLDER, name.replaceAll(/[^\w/.-]|\.\./g, '_').replace(/[/.]*$/, '') || 'file');
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, file.value.bytes);
    return ok(path);
  };
  try {
    const access = {
      folder: '',
      locate,
      locateRoot: locate,
      locateInput: locate,
      createReader: () => readFile,
      allowOutside: false,
    };
    const result = loadLab(source, access, overrides);
    return result.ok ? ok(result.value.lab) : result;
  } finally {
    rmSync(FOLDER, { recursive: true, force: true });
  }
}
