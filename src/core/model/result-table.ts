// The result of a test in the words of the terminal. JUnit, the Markdown summary and the HTML report only lay it out.

import type { Outcome } from '../events.ts';

export interface ResultTable {
  /** The name of the lab. That of configuration files does not depend on their folder. */
  readonly name: string;
  readonly rows: readonly ResultRow[];
  /** Sentences that say what the rows do not cover. */
  readonly notes: readonly string[];
  /** The errors, then the reasons for inconclusive checks, then the warnings. */
  readonly messages: readonly ResultMessage[];
  /** The name that each `step` of the results has in the user's terms, where that differs. */
  readonly stepNames: Readonly<Record<string, string>>;
  /** What the user calls the lab, servers and services whose names lvslab has invented, such as `10.0.0.21` for `rs1`. */
  readonly partNames?: Readonly<Record<string, string>>;
  /** The faults in the words of the rows, such as `lb1 loses power` for `kill:lb1`. */
  readonly faultNames?: Readonly<Record<string, string>>;
  /** Every check that has failed or is inconclusive is in a case that has not passed. */
  readonly cases: readonly TestCase[];
}

export interface ResultRow {
  readonly kind: 'service' | 'step' | 'fault';
  readonly outcome: Outcome;
  /** That of a fault completes "When ...". */
  readonly title: string;
  /** What a service does, what a step has measured, or which new connections a fault makes fail. */
  readonly findings: readonly string[];
  /** What a fault does to the connections that are open. */
  readonly openConnections?: string;
  /** The `step` of its results. Alike faults share a row. */
  readonly steps: readonly string[];
}

export interface ResultMessage {
  readonly label: 'error' | 'warning' | 'inconclusive';
  readonly text: string;
  /** Lines such as the setting at fault, and its fix. */
  readonly details: readonly string[];
}

/** One step, for one service if it is a fault. Its group and name do not depend on its outcome. */
export interface TestCase {
  readonly group: string;
  readonly name: string;
  readonly outcome: Outcome | 'skipped';
  /** Why it has not passed, or else what it has measured. */
  readonly message: string;
  /** Lines about each of its checks that has not passed. */
  readonly details: readonly string[];
  readonly ms: number;
}
