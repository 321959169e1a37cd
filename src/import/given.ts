import type { Virtual } from './conf.ts';
import type { Machine } from './facts.ts';
import type { Party, Shared } from './parties.ts';
import type { Place } from './source-location.ts';

/** A service with its name in the lab. */
export interface Named {
  readonly name: string;
  readonly virtual: Virtual;
}

/** A director's files in the lab folder: its configuration, and other files keyed by their path in the node. */
export interface Copies {
  readonly keepalived: string;
  readonly files: Readonly<Record<string, string>>;
}

/** The parsed input from which the lab file is generated. */
export interface Given {
  readonly lab: string;
  readonly source: string;
  readonly parties: readonly Party[];
  readonly shared: readonly Shared[];
  readonly services: readonly Named[];
  readonly machines: readonly Machine[];
  /** Original paths of the programs supplied with the configurations. */
  readonly programs: ReadonlySet<string>;
  /** Maps a program's path to the process it tests for, if any. */
  readonly sought: ReadonlyMap<string, string>;
  readonly copies: ReadonlyMap<string, Copies>;
}

/** The lab entry that a generated line belongs to. A `part` can be excluded without excluding the entry. */
export interface Origin {
  readonly kind: 'service' | 'instance' | 'real' | 'director' | 'lab';
  readonly name: string;
  readonly part?: string | undefined;
}

/** A line of the lab file. */
export interface Out {
  readonly text: string;
  readonly origin: Origin;
  readonly place?: Place | undefined;
  /** Explanations of any values on this line that were guessed. */
  readonly guesses: readonly string[];
}

/** The reason each excluded entry or part was left out, keyed by `getOriginKey`. */
export type Dropped = ReadonlyMap<string, { readonly place: Place | undefined; readonly text: string }>;

/** Returns the key of an entry or of its part. */
export function keyOf({ kind, name, part }: Origin): string {
  return `${kind}:${name}${part === undefined ? '' : `.${part}`}`;
}

/** Describes a service for messages, such as `service tcp 10.0.0.100:80`. */
export function serviceWords({ vip, port, protocol }: Pick<Virtual, 'vip' | 'port' | 'protocol'>): string {
  return `service ${protocol} ${vip.family === 6 ? `[${vip.text}]` : vip.text}:${port}`;
}
