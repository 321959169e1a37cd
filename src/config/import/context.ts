import type { Address } from '../../core/net/cidr.ts';
import type { ImportNotes } from '../keepalived/notes.ts';
import type { SharedVrrpInstance } from './directors.ts';
import type { ImportInput, NamedVirtualServer } from './input.ts';
import type { InferredServer, InferredTopology } from './topology.ts';

/** State shared by the functions that build the lab file. `services` and `instances` omit excluded entries. */
export interface ImportContext {
  readonly input: ImportInput;
  readonly notes: ImportNotes;
  readonly services: readonly NamedVirtualServer[];
  readonly instances: readonly SharedVrrpInstance[];
  readonly topology: InferredTopology;
  /** The VIP that the client queries if there are no services. The directors respond to it themselves. */
  readonly probeTarget: { readonly shared: SharedVrrpInstance; readonly address: Address } | undefined;
  /** Servers whose guessed gateway is one specific director and cannot fail over. Filled in as nodes are added. */
  readonly pinnedServers: Set<InferredServer>;
}
