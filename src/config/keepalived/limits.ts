/** Input limits for `lab import`. A configuration with 300 services uses about 5% of them. */
export const IMPORT_LIMITS = {
  /** Bytes per file. */
  bytes: 1024 * 1024,
  /** Files per configuration, counting every inclusion. */
  files: 500,
  /** Include nesting depth. */
  includes: 16,
  /** Lines per configuration, after expanding variables and repetitions. */
  lines: 100_000,
  /** Characters per line, after expanding variables. */
  line: 64 * 1024,
  /** Total characters, after expanding variables. */
  characters: 4 * 1024 * 1024,
  /** Block nesting depth. */
  depth: 32,
  /** Addresses per range in a virtual_server_group. */
  range: 256,
  /** Real servers per configuration. A lab file allows at most 1,000 nodes. */
  realServers: 900,
  /** Services per lab, which is the maximum size of a lab file mapping. */
  services: 1000,
} as const;

/** Returns the message for an exceeded limit. */
export function describeImportLimit(max: number, unit: string): string {
  return `more than ${max.toLocaleString('en')} ${unit}, which is the limit for lab import`;
}
