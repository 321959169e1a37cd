import type { Result } from '../../core/errors/result.ts';
import { fail, ok } from '../../core/errors/result.ts';
import type { Diagnostic } from '../diagnostic.ts';
import type { ImportWarning } from '../keepalived/notes.ts';
import { ImportNotes } from '../keepalived/notes.ts';
import { findLimitViolation } from '../limits.ts';
import type { ImportRequest } from './read-input.ts';
import { readImportInput } from './read-input.ts';
import { renderImportedLab } from './render-lab.ts';

/** The generated lab file, and what the import could not place. */
export interface ImportResult {
  readonly yaml: string;
  /** The paths of the files that the lab is derived from. */
  readonly inputs: readonly string[];
  readonly warnings: readonly ImportWarning[];
}

/** Infers a topology for the user's files. Fails if they contain errors. */
export function importLab(request: ImportRequest): Result<ImportResult, readonly Diagnostic[]> {
  const notes = new ImportNotes();
  const input = readImportInput(request, notes);
  const yaml = input && renderImportedLab(input, request, notes);
  const violation = yaml && findLimitViolation(yaml);
  if (violation)
    notes.addFileError(request.files[0] ?? '', `${violation.message}; import a subset of the configuration`);
  if (yaml === undefined || notes.diagnostics.count > 0) return fail(notes.listErrors());
  return ok({ yaml, inputs: [...notes.inputs.keys()], warnings: notes.getWarnings() });
}
