// Compares two readings of a monitor. A large director is read often, so nothing here serializes a table.

import { formatTableEntryKey, type ServiceTable } from '../../programs/drivers/table-entry.ts';

const COUNTERS: ReadonlySet<string> = new Set([
  'activeConnections',
  'inactiveConnections',
  'rate',
  'timeUs',
  'sinceUs',
]);
const NO_KEYS: ReadonlySet<string> = new Set();

/** Compares two JSON values, apart from the values of `ignoredKeys` at any depth. */
function isEqualExcept(a: unknown, b: unknown, ignoredKeys: ReadonlySet<string>): boolean {
  if (Object.is(a, b)) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  const keys = Object.keys(a);
  if (keys.length !== Object.keys(b).length) return false;
  const isEqualAt = (key: string) => isEqualExcept(Reflect.get(a, key), Reflect.get(b, key), ignoredKeys);
  return keys.every((key) => key in b && (ignoredKeys.has(key) || isEqualAt(key)));
}

/** Returns whether two readings differ in no more than their times and counters. */
export function hasSameState(a: unknown, b: unknown): boolean {
  return isEqualExcept(a, b, COUNTERS);
}

/** Returns an equal table, in which each service that has not changed is the object of the previous table. */
export function shareUnchangedServices(table: ServiceTable, previous: ServiceTable | undefined): ServiceTable {
  const previousByKey = new Map(previous?.services.map((service) => [formatTableEntryKey(service), service]));
  const services = table.services.map((service) => {
    const earlier = previousByKey.get(formatTableEntryKey(service));
    return earlier && isEqualExcept(earlier, service, NO_KEYS) ? earlier : service;
  });
  return { ...table, services };
}
