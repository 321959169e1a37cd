/** Matches the advice to edit a lab file, with or without those words. */
const EDIT_ADVICE = /\b(?:add|give|set|declare|correct)\b[^;]*\b(?:to|in) the lab file\b|`untested: [^`]*`/;

/** Rewords a message for files that were given without a lab file, so that it says how to get one to edit. */
export function adviseImport(text: string): string {
  if (!EDIT_ADVICE.test(text) || text.includes('`lab import')) return text;
  return `${text.replaceAll(/\b(to|in) the lab file\b/g, '$1 a lab file')} (\`lab import\` writes a lab file for the same arguments)`;
}
