// Reads events and warnings from the lines of a node's log.

import { requireDefined } from '../../core/model/lookup.ts';
import type { ConfigLog, LogEvent } from '../../programs/common/log.ts';
import { getProgram, PROGRAMS } from '../../programs/index.ts';

/** Returns undefined if the line reports no event, or lvslab does not know the program. */
export function parseLogLine(program: string, line: string): LogEvent | undefined {
  return PROGRAMS.find(({ name }) => name === program)?.parseLogLine?.(line);
}

export function listEvents(program: string, lines: readonly string[]): readonly LogEvent[] {
  return lines.map((line) => parseLogLine(program, line)).filter((event) => event !== undefined);
}

/** Lists the events since a program last started. */
export function listCurrentEvents(program: string, lines: readonly string[]): readonly LogEvent[] {
  const events = listEvents(program, lines);
  return events.slice(events.findLastIndex(({ kind }) => kind === 'started') + 1);
}

export function isFailureOf(subject: LogEvent['subject']): (event: LogEvent) => boolean {
  return (event) => event.kind === 'failed' && event.subject === subject;
}

/** Returns the latest failure of each instance, script or backend that has not recovered since. */
export function findOpenFailures(events: readonly LogEvent[], subject: LogEvent['subject']): readonly LogEvent[] {
  const failures = new Map<string | undefined, LogEvent>();
  for (const event of events.filter((one) => one.subject === subject)) {
    if (event.kind === 'failed') failures.set(event.name, event);
    if (event.kind === 'recovered') failures.delete(event.name);
  }
  return [...failures.values()];
}

/**
 * Returns the index of the line where a program's latest startup ended, because it began to work or exited. Returns
 * undefined if it is still starting, and -1 if it never started.
 */
export function findStartupEndIndex(program: string, lines: readonly string[], hasVrrp = true): number | undefined {
  const startIndex = lines.findLastIndex((line) => parseLogLine(program, line)?.kind === 'started');
  if (startIndex < 0) return -1;
  const hasEnded = (line: string) => {
    const { kind, subject } = parseLogLine(program, line) ?? {};
    if (kind === 'balancing') return !hasVrrp;
    return kind === 'ready' || kind === 'exited' || (kind === 'recovered' && subject === 'instance');
  };
  const endIndex = lines.findIndex((line, i) => i > startIndex && hasEnded(line));
  return endIndex < 0 ? undefined : endIndex;
}

export function getConfigLog(program: string): ConfigLog {
  return requireDefined(getProgram(program).configLog, `configuration log of ${program}`);
}
