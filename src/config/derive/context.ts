import { getLinkSegment, getLinks } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { Cluster } from '../import/cluster.ts';
import type { ConfigFolder } from '../import/local-files.ts';
import { stripDeviceAlias } from '../keepalived/device-name.ts';
import type { ImportNotes } from '../keepalived/notes.ts';
import type { ConfigLocation } from '../keepalived/source-location.ts';

/** An entry of a lab file, with the values that a user would write. */
export type Entry = Readonly<Record<string, unknown>>;

/** A service, VRRP instance or SNAT rule of the directors' files, as an entry of a lab file. */
export interface DerivedEntry {
  readonly section: 'services' | 'vrrp' | 'snat';
  readonly name: string;
  /** What `untested` calls it. */
  readonly subject: string;
  readonly location: ConfigLocation | undefined;
  readonly value: Entry;
  /** Why the lab cannot test it. */
  readonly obstacle?: string | undefined;
  /** The nodes to which a proxy sends the service's requests. */
  readonly backends?: readonly string[];
  /** Whether the lab's own web servers are behind this service of a proxy. */
  readonly reachesStandIns?: boolean;
}

/** What the entries, stand-ins and steps of a lab are derived from. */
export interface DeriveContext {
  readonly cluster: Cluster;
  /** The nodes as the lab file describes them. */
  readonly nodes: readonly LabNode[];
  /** The subjects that the lab file lists as `untested`. */
  readonly accepted: readonly string[];
  /** The name of the proxy's processes, if it is not the usual one. */
  readonly proxyProcess: string | undefined;
  readonly notes: ImportNotes;
  /** Opens the folder of one of the user's files. */
  readonly openFolder: (file: string) => ConfigFolder;
  /** Returns whether the lab file marks a director's link to a segment as a guess. */
  readonly isGuessedLink: (node: string, segment: string) => boolean;
}

/** Finds the segment that a device of a director is on. */
export function findDeviceSegment(
  { nodes }: DeriveContext,
  director: string | undefined,
  device: string,
): string | undefined {
  const node = nodes.find(({ name }) => name === director);
  const link = node && getLinks(node).find(({ name }) => name === stripDeviceAlias(device));
  return link && getLinkSegment(node, link);
}
