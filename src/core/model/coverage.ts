// Which statements of the user's files a test can exercise, and which it has.

export const SOURCE_ITEM_KINDS = ['service', 'route', 'server', 'check', 'instance', 'tracker'] as const;

/** A line of one of the user's files, as one node runs it. Lines start at 1. */
interface SourceLine {
  readonly node: string;
  readonly file: string;
  readonly line: number;
}

/** What a step without problems must show of a director. Any one of `services` will do, and `server` is a node. */
export type CoverageCriterion =
  /** A client got the expected responses through it, from `server` if that is set. */
  | { readonly kind: 'response'; readonly services: readonly string[]; readonly server?: string }
  /** A client got them through it while `server` had a fault. */
  | { readonly kind: 'bypass'; readonly services: readonly string[]; readonly server: string }
  /** Its table took `server` out of service after a fault there. */
  | { readonly kind: 'removal'; readonly services: readonly string[]; readonly server: string }
  /** It logged `text` after a fault on `server`. */
  | { readonly kind: 'log'; readonly text: string; readonly server: string }
  /** It was the only master. `instance` is the name in its own file. */
  | { readonly kind: 'master'; readonly instance: string }
  /** It left the MASTER state after a fault or a line of its log with one of the `causes`. */
  | { readonly kind: 'handover'; readonly instance: string; readonly causes: readonly string[] };

/** A statement whose effect a test can observe. A line may have several, as a server with its health check does. */
export interface SourceItem extends SourceLine {
  readonly kind: (typeof SOURCE_ITEM_KINDS)[number];
  /** Or why no test of this lab can exercise it. */
  readonly criterion: CoverageCriterion | string;
}

/** A statement that another director does not have in the same form. */
export interface SourceDifference extends SourceLine {
  readonly text: string;
}

export interface SourceFile {
  readonly path: string;
  /** Without secrets. */
  readonly lines: readonly string[];
}

/** A block whose statements apply only to its own services, such as `backend api`. */
export interface SourceSection extends Omit<SourceLine, 'node'> {
  readonly title: string;
  readonly lastLine: number;
}

/** The user's files, with what there is to exercise. */
export interface SourceMap {
  readonly files: readonly SourceFile[];
  readonly items: readonly SourceItem[];
  readonly sections?: readonly SourceSection[];
  readonly differences: readonly SourceDifference[];
}

export interface CoverageItem extends Omit<SourceItem, 'criterion'> {
  readonly isExercised: boolean;
  /** The title of the first step that exercised it, or else what is missing. */
  readonly detail: string;
}

export interface Coverage extends Pick<SourceMap, 'differences'> {
  readonly items: readonly CoverageItem[];
}

/** Returns a text such as `47 of 52 exercised`. */
export function formatExercised(items: readonly CoverageItem[]): string {
  return `${items.filter(({ isExercised }) => isExercised).length} of ${items.length} exercised`;
}
