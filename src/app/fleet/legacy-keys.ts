/** Keys that earlier versions wrote to job files and task output, with their current names. */
const LEGACY_KEYS = {
  job: { how: 'options' },
  jobOptions: { timeout: 'timeoutMs', again: 'retries' },
  envelope: { try: 'attemptId', of: 'partCount' },
  message: { why: 'reason', cannot: 'unsupported', unkept: 'captureError', lacks: 'missingImages' },
} as const;

/** Renames the legacy top-level keys of a parsed JSON object. Other values are returned unchanged. */
export function upgradeFleetKeys(kind: keyof typeof LEGACY_KEYS, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  const currentNames = new Map<string, string>(Object.entries(LEGACY_KEYS[kind]));
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [currentNames.get(key) ?? key, item]));
}
