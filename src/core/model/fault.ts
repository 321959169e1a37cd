import type { UserFile } from './node.ts';

/**
 * Has a key for each kind of fault. `nodes/faults/definitions.ts` adds them, because core cannot import that table.
 * @public
 */
// biome-ignore lint/suspicious/noEmptyInterface: extended by declaration merging
export interface FaultKinds {}
export type FaultKind = keyof FaultKinds;

/** A reversible fault, as named by `lab fault` and scenarios: see src/nodes/faults/definitions.ts. */
export interface Fault {
  /** The fault as written: `kill:lb1/keepalived`. */
  readonly text: string;
  readonly kind: FaultKind;
  readonly node: string;
  /** The other node of a partition. */
  readonly other?: string;
  /** The target program, if the fault does not affect the entire node. `kernel` means the node's guest kernel. */
  readonly program?: string;
  /** The segments on which the node's links are affected. */
  readonly segments: readonly string[];
  /** The fault's argument. Depending on the kind: milliseconds, a fraction, bits per second or an address. */
  readonly amount?: string;
  /** A replacement configuration file, provided by the scenario step. */
  readonly configFile?: UserFile;
}

/** The program name that refers to a node's guest kernel, which runs as a process in its container. */
export const KERNEL_PROGRAM = 'kernel';
