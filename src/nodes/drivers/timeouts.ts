import type { Lab } from '../../core/model/lab.ts';
import type { VirtualService } from '../../core/model/service.ts';
import type { Driver } from './driver.ts';
import { getLabDrivers } from './index.ts';
import type { TableTimeouts } from './service-table.ts';

/** Returns the lab's connection timeouts rounded up to seconds, or the driver's defaults. */
export function getEffectiveTimeouts({ timeouts }: Pick<Lab, 'timeouts'>, driver: Driver): TableTimeouts {
  if (!timeouts) return driver.defaultTimeouts;
  const { tcpMs, finMs, udpMs } = timeouts;
  return { tcp: Math.ceil(tcpMs / 1000), fin: Math.ceil(finMs / 1000), udp: Math.ceil(udpMs / 1000) };
}

/** Returns the longest time that any director keeps a service's closed connections. */
export function maxConnectionLingerMs(lab: Lab, service: VirtualService): number {
  return Math.max(
    0,
    ...getLabDrivers(lab).map((driver) => driver.connectionLingerMs(service, getEffectiveTimeouts(lab, driver))),
  );
}
