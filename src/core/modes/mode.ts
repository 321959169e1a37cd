import type { TunnelKind } from '../net/packet.ts';

/** How the packets of a load-balanced connection appear in a capture. */
export interface ForwardingPath {
  /**
   * The source address that a real server sees: the client's, a LIP of the active director, or a director interface
   * address.
   */
  readonly source: 'client' | 'lip' | 'director';
  /** The destination of a packet that arrives at the real server: the real server, or still the VIP. */
  readonly target: 'real' | 'vip';
  /** The encapsulation between the director and the real server. */
  readonly outer: 'none' | TunnelKind;
  /** The address to which a real server replies. */
  readonly replyTo: 'client' | 'lip' | 'director';
  /** Which node sends the reply to the client. With `real-server`, the reply bypasses all directors. */
  readonly replySender: 'director' | 'real-server';
}

/**
 * A forwarding mode, described as data: its expected packet path and its requirements. The mode checks and the real
 * server setup are derived from it, and the director's driver implements it.
 */
export interface ModeDefinition {
  readonly forwardingPath: ForwardingPath;
  /** Whether every director needs a LIP of the service's family. */
  readonly needsLips: boolean;
  /** Whether a real server may listen on a different port from the service's. */
  readonly mapsPorts: boolean;
}
