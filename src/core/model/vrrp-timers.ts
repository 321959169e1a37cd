import { formatMs } from '../net/duration.ts';
import type { VrrpInstance } from './vrrp.ts';

type VrrpTiming = Pick<VrrpInstance, 'version' | 'advertIntervalMs'>;

/**
 * Returns how long a backup waits before it takes over, in milliseconds: 3 × advert + skew. The skew is (256 −
 * priority) / 256 of a second in version 2 (RFC 3768 §6.1), of an advert interval in version 3 (RFC 5798 §6.1).
 */
export function masterDownIntervalMs(vrrp: VrrpTiming, priority: number): number {
  return 3 * vrrp.advertIntervalMs + skewTimeMs(vrrp, priority);
}

/** Returns the skew time, which is how long a backup waits after the master resigns. */
export function skewTimeMs(vrrp: VrrpTiming, priority: number): number {
  return ((256 - priority) / 256) * skewUnitMs(vrrp);
}

function skewUnitMs(vrrp: VrrpTiming): number {
  return vrrp.version === 3 ? vrrp.advertIntervalMs : 1000;
}

/** Shows how the skew time is calculated. */
export function describeSkewTime(vrrp: VrrpTiming, priority: number): string {
  return `(256 − ${priority})/256 × ${formatMs(skewUnitMs(vrrp))}`;
}

/** Shows how the master down interval is calculated. */
export function describeMasterDownInterval(vrrp: VrrpTiming, priority: number): string {
  return `3 × ${formatMs(vrrp.advertIntervalMs)} + ${describeSkewTime(vrrp, priority)}`;
}

/** Allowed jitter between the adverts of two simultaneous masters. */
export const JITTER_MS = 200;

/**
 * Returns how long after a takeover the old master's last advert ages out, so that the capture shows a single master.
 */
export function soleMasterConfirmationMs(vrrp: VrrpTiming): number {
  return 2.5 * vrrp.advertIntervalMs + JITTER_MS;
}
