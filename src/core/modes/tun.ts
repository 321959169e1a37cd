import type { ModeDefinition } from './mode.ts';

/**
 * Tunnelling: the director encapsulates the unchanged packet and sends it to the real server, which may be several hops
 * away. The real server decapsulates it on a device that has the VIP but does not answer ARP, and replies directly to
 * the client.
 */
export const tun: ModeDefinition = {
  forwardingPath: { source: 'client', target: 'vip', outer: 'ipip', replyTo: 'client', replySender: 'real-server' },
  needsLips: false,
  needsSegment: false,
  mapsPorts: false,
};
