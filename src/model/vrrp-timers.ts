import { formatMs } from '../net/duration.ts';
import type { VrrpInstance } from './vrrp.ts';

/**
 * Returns how long a backup waits before it takes over, in milliseconds: 3 × advert + skew. The skew is (256 −
 * priority) / 256 of a second in version 2 (RFC 3768 §6.1), of an advert interval in version 3 (RFC 5798 §6.1).
 */
export function masterDownInterval(vrrp: VrrpInstance, priority: number): number {
  return 3 * vrrp.advert + skew(vrrp, priority);
}

/** Returns how long a backup waits after the master has resigned, in milliseconds: only the skew. */
export function skew(vrrp: VrrpInstance, priority: number): number {
  return ((256 - priority) / 256) * skewUnit(vrrp);
}

function skewUnit(vrrp: VrrpInstance): number {
  return vrrp.version === 3 ? vrrp.advert : 1000;
}

/** Returns the skew as arithmetic, for a report. */
export function skewWords(vrrp: VrrpInstance, priority: number): string {
  return `(256 − ${priority})/256 × ${formatMs(skewUnit(vrrp))}`;
}

/** Returns the master down interval as arithmetic, for a report. */
export function masterDownWords(vrrp: VrrpInstance, priority: number): string {
  return `3 × ${formatMs(vrrp.advert)} + ${skewWords(vrrp, priority)}`;
}

/** How late an advert of one of two masters may be relative to the other's, in milliseconds. */
export const JITTER_MS = 200;

/**
 * Returns how long after a takeover the wires show that there is one master, in milliseconds: the new one's adverts must have
 * left the last one of the old far enough behind.
 */
export function soleAfter(vrrp: VrrpInstance): number {
  return 2.5 * vrrp.advert + JITTER_MS;
}
