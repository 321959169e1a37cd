import type { CheckResult, Event } from '../../core/events.ts';
import type { Redactor } from '../../core/text/secrets.ts';

/** Masks secrets in the free text of a result. IDs, verdicts and file names stay intact. */
export function redactResult(result: CheckResult, { redact }: Redactor): CheckResult {
  return { ...result, step: redact(result.step), expected: redact(result.expected), actual: redact(result.actual) };
}

/** Masks secrets in the free text of an event. */
export function redactEvent(event: Event, redactor: Redactor): Event {
  if (event.type === 'check') return { ...event, result: redactResult(event.result, redactor) };
  if (event.type === 'step') return { ...event, title: redactor.redact(event.title) };
  if ('text' in event) return { ...event, text: redactor.redact(event.text) };
  if ('detail' in event) return { ...event, detail: redactor.redact(event.detail) };
  return event;
}
