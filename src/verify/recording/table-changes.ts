// A director may have a thousand services, of which a reading changes a few. recording.ndjson has only those.

import type { ServiceTable, TableService } from '../../programs/drivers/table-entry.ts';
import type { RecordingEntry } from './entries.ts';

/** The services of the node's previous table from index `start` up to, but not including, `end`. */
type UnchangedServices = readonly [start: number, end: number];

/** A table entry as it is saved. The ranges of unchanged services ascend, and do not overlap. */
export interface SavedTableEntry extends Omit<RecordingEntry<'table'>, 'table'> {
  readonly table: Omit<ServiceTable, 'services'> & { readonly services: readonly (TableService | UnchangedServices)[] };
}

/** Converts the table entries of one recording to their saved form, or back. Either must be done in the recording's order. */
export class TableChanges {
  readonly #previousByNode = new Map<string, readonly TableService[]>();

  /** Replaces the services that are the same objects as in the node's previous table. */
  compact(entry: RecordingEntry<'table'>): SavedTableEntry {
    const previous = this.#previousByNode.get(entry.node) ?? [];
    const previousIndexes = new Map(previous.map((service, index) => [service, index]));
    this.#previousByNode.set(entry.node, entry.table.services);
    const services: (TableService | UnchangedServices)[] = [];
    let range: [start: number, end: number] = [0, 0];
    for (const service of entry.table.services) {
      const index = previousIndexes.get(service) ?? -1;
      if (index < range[1]) services.push(service);
      else if (index === range[1] && services.at(-1) === range) range[1]++;
      else {
        range = [index, index + 1];
        services.push(range);
      }
    }
    return { ...entry, table: { ...entry.table, services } };
  }

  /** Returns undefined if the entry does not fit the node's previous table. Unchanged services share their objects with that. */
  expand(entry: SavedTableEntry): RecordingEntry<'table'> | undefined {
    const previous = this.#previousByNode.get(entry.node) ?? [];
    const services: TableService[] = [];
    let minStart = 0;
    for (const item of entry.table.services) {
      if ('realServers' in item) {
        services.push(item);
        continue;
      }
      const [start, end] = item;
      if (start < minStart || end <= start || end > previous.length) return undefined;
      for (const service of previous.slice(start, end)) services.push(service);
      minStart = end;
    }
    this.#previousByNode.set(entry.node, services);
    return { ...entry, table: { ...entry.table, services } };
  }
}
