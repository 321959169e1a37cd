import { type Diagnostic, formatDiagnostic } from './diagnostic.ts';
import { Failure } from './failure.ts';

/** A file or folder of the user's that lvslab refuses or cannot read. `readLabFile` returns it as one of a lab's errors. */
export class InputError extends Failure {
  readonly diagnostic: Diagnostic;

  constructor(diagnostic: Diagnostic) {
    super('usage', 'invalid-input', formatDiagnostic(diagnostic));
    this.diagnostic = diagnostic;
  }
}
