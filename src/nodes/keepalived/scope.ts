import type { SnatProtocol } from '../../core/model/keywords.ts';
import type { VirtualService } from '../../core/model/service.ts';
import type { SnatRule } from '../../core/model/snat.ts';

/** The `virtual_server` for one protocol of an SNAT rule. */
export interface SnatServer {
  readonly rule: SnatRule;
  readonly protocol: SnatProtocol;
  /** The lines that select the packets and define the translation. */
  readonly lines: readonly string[];
}

/** The services and SNAT rules that keepalived manages on a director. */
export interface KeepalivedScope {
  readonly services: readonly VirtualService[];
  readonly snat: readonly SnatServer[];
}
