import { formatMs } from '../net/duration.ts';
import type { VrrpInstance } from './vrrp.ts';

/**
 * Returns how long a backup waits before it takes over, in milliseconds: 3 × advert + skew. The skew is (256 −
 * priority) / 256 of a second in version 2 (RFC 3768 §6.1), of an advert interval in version 3 (RFC 5798 §6.1).
 */
export function masterDownInterval(vrrp: VrrpInstance, priority: number): number {
  return 3 * vrrp.advert + skew(vrrp, priority);
}

/** Returns the skew time, which is how long a backup waits after the master resigns. */
export function skew(vrrp: VrrpInstance, priority: number): number {
  return ((256 - priority) / 256) * skewUnit(vrrp);
}

function skewUnit(vrrp: VrrpInstance): number {
  return vrrp.version === 3 ? vrrp.advert : 1000;
}

/** Shows how the skew time is calculated. */
export function skewWords(vrrp: VrrpInstance, priority: number): string {
  return `(256 − ${priority})/256 × ${formatMs(skewUnit(vrrp))}`;
}

/** Shows how the master down interval is calculated. */
export function masterDownWords(vrrp: VrrpInstance, priority: number): string {
  return `3 × ${formatMs(vrrp.advert)} + ${skewWords(vrrp, priority)}`;
}

/** Allowed jitter between the adverts of two simultaneous masters. */
export const JITTER_MS = 200;

/**
 * Returns how long after a takeover the old master's last advert ages out, so that the capture shows a single master.
 */
export function soleAfter(vrrp: VrrpInstance): number {
  return 2.5 * vrrp.advert + JITTER_MS;
}
