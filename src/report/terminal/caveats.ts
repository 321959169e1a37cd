import { type Caveats, listCaveats } from '../../core/model/caveats.ts';
import { escapeToSingleLine } from '../../core/text/escape.ts';

/** Formats what the verdict of a lab depends on, and what it does not cover, as lines. */
export function formatCaveats(lab: string, caveats: Caveats = {}): readonly string[] {
  return listCaveats(caveats).flatMap(({ heading, texts }) => [
    '',
    `${heading} in ${lab}:`,
    ...texts.map((text) => `  ${escapeToSingleLine(text)}`),
  ]);
}
