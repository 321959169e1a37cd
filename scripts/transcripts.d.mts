export interface ShownCommand {
  readonly command: string;
  /** The command prepares a block, and the reader does not see it. */
  readonly isHidden: boolean;
  readonly exitCode: number;
  readonly output?: string;
  readonly hasVaryingNumbers?: boolean;
}

export function listTaskPages(): string[];
export function listPagesWithCommands(): string[];
export function listCommands(markdown: string): ShownCommand[];
export function listCreatedLabs(commands: readonly ShownCommand[]): string[];
export function matchesShownOutput(command: ShownCommand, actual: string): boolean;
export function replaceOutputs(markdown: string, outputs: readonly string[]): string;
