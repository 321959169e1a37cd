/** Formats a duration for a lab file, such as `2s` or `500ms`. */
export function formatLabDuration(ms: number): string {
  return ms % 1000 === 0 ? `${ms / 1000}s` : `${ms}ms`;
}
