import type { Caveats } from '../../core/model/lab.ts';
import { escapeToSingleLine } from '../../core/text/escape.ts';

const HEADINGS: Readonly<Record<keyof Caveats, string>> = {
  assumed: 'Assumed',
  replaced: 'Replaced by a stand-in',
  untested: 'Not tested',
};

/** Formats what the verdict of a lab depends on, and what it does not cover, as lines. */
export function formatCaveats(lab: string, caveats: Caveats = {}): readonly string[] {
  return (Object.keys(HEADINGS) as (keyof Caveats)[]).flatMap((kind) => {
    const lines = (caveats[kind] ?? []).map((text) => `  ${escapeToSingleLine(text)}`);
    return lines.length > 0 ? ['', `${HEADINGS[kind]} in ${lab}:`, ...lines] : [];
  });
}
