import type { ModeDefinition } from './mode.ts';

/**
 * NAT: the director rewrites only the destination. The real server sees the client's own address, so its reply must be
 * routed through the director, which restores the VIP as its source.
 */
export const nat: ModeDefinition = {
  forwardingPath: { source: 'client', target: 'real', outer: 'none', replyTo: 'client', replySender: 'director' },
  needsLips: false,
  needsSegment: false,
  mapsPorts: true,
};
