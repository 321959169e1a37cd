import type { Lab } from '../model/lab.ts';
import type { Service } from '../model/service.ts';
import type { Driver } from './driver.ts';
import { driversOf } from './index.ts';
import type { TableTimeouts } from './service-table.ts';

/** Returns the lab's connection timeouts rounded up to seconds, or the driver's defaults. */
export function timeoutsOf({ timeouts }: Pick<Lab, 'timeouts'>, driver: Driver): TableTimeouts {
  if (!timeouts) return driver.timeouts;
  const { tcp, fin, udp } = timeouts;
  return { tcp: Math.ceil(tcp / 1000), fin: Math.ceil(fin / 1000), udp: Math.ceil(udp / 1000) };
}

/** Returns the longest time that any director keeps a service's closed connections. */
export function lingersIn(lab: Lab, service: Service): number {
  return Math.max(0, ...driversOf(lab).map((driver) => driver.lingers(service, timeoutsOf(lab, driver))));
}
