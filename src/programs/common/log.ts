// What programs report in a node's log, in terms that do not depend on their wording.

import type { LabNode } from '../../core/model/node.ts';
import type { ConfigLocation } from './notes.ts';

export interface LogEvent {
  /**
   * - `started`, `ready`, `exited`: the program has begun to read its files, has begun to work, or is gone.
   * - `balancing`: it has set up its services, but perhaps not yet its VRRP instances.
   * - `failed`, `recovered`: the subject has gone out of service, or is back.
   * - `hung`: the subject has not given a result in time.
   * - `rejected`: the program has ignored a peer's packet.
   * - `aborted`: a proxy has ended a request early. `message` says why, and `name` is a word of the statement that decides it.
   * - `overloaded`: it has hit a limit, or was not scheduled for `delayMs`.
   */
  readonly kind:
    | 'started'
    | 'balancing'
    | 'ready'
    | 'exited'
    | 'failed'
    | 'recovered'
    | 'hung'
    | 'rejected'
    | 'aborted'
    | 'overloaded';
  readonly subject?: 'instance' | 'script' | 'server' | 'backend';
  /** The subject as the program names it: a server by its address, or as `BACKEND/NAME`. */
  readonly name?: string | undefined;
  /** The words to quote. */
  readonly message: string;
  readonly delayMs?: number;
}

/** A change that a program makes to its table. Servers and services are named as in `[10.0.0.21]:tcp:80`. */
export interface TableChange {
  readonly kind: 'server added' | 'sorry server removed' | 'quorum gained' | 'quorum lost';
  readonly service: string;
  readonly server?: string | undefined;
}

/** A message that reports an event. The pattern matches the words to quote, and its first group is the subject's name. */
export type LogPattern = readonly [pattern: RegExp, kind: LogEvent['kind'], subject?: LogEvent['subject']];

/** Returns the event of the first pattern that matches. */
export function matchLogPatterns(patterns: readonly LogPattern[], text: string): LogEvent | undefined {
  for (const [pattern, kind, subject] of patterns) {
    const [message, name] = pattern.exec(text) ?? [];
    if (message !== undefined) return { kind, message, ...(subject && { subject, name }) };
  }
  return undefined;
}

export interface ConfigWarning {
  /** Verbatim, with the paths that the node has. */
  readonly message: string;
  /** Set if the statement is ignored without any effect. */
  readonly isHarmless?: boolean;
  /** Says which version accepts the statement, or what the program makes of it. */
  readonly hint?: string | undefined;
  /** Set if the owner's build of the program may accept the statement. `hint` says why. */
  readonly mayNeedOtherBuild?: true;
  /** Set if the line ends its block unintentionally, which causes the warnings about the lines after it. */
  readonly endsBlock?: boolean;
  /** The line that it is about, if the message names none. */
  readonly location?: ConfigLocation;
  /** A name that several instances have. The program runs only the first of them. */
  readonly duplicateInstance?: string;
  /** Set if it disables or ignores something that an instance tracks. */
  readonly concernsTracker?: boolean;
  /** The path of the script that it disables for lack of execute permission. */
  readonly unexecutableScript?: string | undefined;
  /** A script that the program never runs, because it rejects the statement. As the statement names it. */
  readonly ignoredScript?: string;
}

/** What a program has logged about the files that it runs with. */
export interface ConfigReport {
  readonly warnings: readonly ConfigWarning[];
  /** The settings of the files that keep warnings out of the log. */
  readonly hidingSettings?: readonly string[];
  /** Set while more warnings may follow: until `timeoutMs` after the line with this index, if there is one yet. */
  readonly pending?: { readonly startIndex: number | undefined } | undefined;
}

export interface ConfigLog {
  /** How long it may take to log its warnings, if it does not log that it is done. */
  readonly timeoutMs: number;
  read(node: LabNode, lines: readonly string[]): ConfigReport;
}

/** Ends the line that a `crashLogCommand` prints if it cannot tell a crash from a reload. */
export const UNEXPLAINED_EXIT = 'has ended, and the log settings hide why';
