import { homedir } from 'node:os';
import { join } from 'node:path';

/** Returns the folder for data that outlives a command, under $XDG_STATE_HOME or ~/.local/state. */
export function getStateFolder(): string {
  return join(process.env['XDG_STATE_HOME'] || join(homedir(), '.local', 'state'), 'lvslab');
}
