import type { Address } from '../../core/net/cidr.ts';
import type { ImportNotes } from '../keepalived/notes.ts';
import type { SharedVrrpInstance } from './directors.ts';
import type { InferredServer } from './infer-servers.ts';
import type { ImportInput, NamedVirtualServer } from './input.ts';
import type { InferredTopology } from './topology.ts';

/** An address that a client sends requests to. */
export interface ProbeTarget {
  readonly client: string;
  readonly address: Address;
}

/** State shared by the functions that build the lab file. `services` and `instances` omit excluded entries. */
export interface ImportContext {
  readonly input: ImportInput;
  readonly notes: ImportNotes;
  readonly services: readonly NamedVirtualServer[];
  readonly instances: readonly SharedVrrpInstance[];
  readonly topology: InferredTopology;
  /** The services of a lab without virtual servers. The directors respond on these VIPs themselves. */
  readonly probeTargets: readonly (ProbeTarget & { readonly name: string; readonly shared: SharedVrrpInstance })[];
  /** The port on which they respond. */
  readonly probePort: number;
  /** If the directors are routers, the paths from the client on the first side to a client on each other side. */
  readonly routedPaths: readonly ProbeTarget[];
  /** Servers whose guessed gateway is one specific director and cannot fail over. Filled in as nodes are added. */
  readonly pinnedServers: Set<InferredServer>;
}
