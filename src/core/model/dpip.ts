import { stripShellComments } from '../util/shell.ts';

/** Returns whether shell code adds an address with dpip, which it may call through a variable, rather than with ip. */
export function addsAddressWithDpip(code: string): boolean {
  return /(?<!\bip\s+(-\S+\s+)*)\baddr\s+add\b/.test(stripShellComments(code));
}
