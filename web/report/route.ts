/** The selected lab, step and check. An empty route is the overview. */
export interface ReportRoute {
  readonly lab?: string;
  /** One-based step number. */
  readonly step?: number;
  /** The key of a check in that step. */
  readonly check?: string;
}

/** Returns the URL fragment for a route, without the `#`. */
export function toFragment({ lab, step, check }: ReportRoute): string {
  return [lab, step?.toString(), check]
    .filter((part) => part !== undefined)
    .map(encodeURIComponent)
    .join('/');
}

/** Parses a URL fragment, falling back to the overview. */
export function parseFragment(fragment: string): ReportRoute {
  const [lab, step, check] = fragment.replace(/^#/, '').split('/').map(safeDecode);
  if (lab === undefined || lab === '') return {};
  const number = Number(step);
  return {
    lab,
    ...(Number.isInteger(number) && number > 0 ? { step: number } : {}),
    ...(check === undefined ? {} : { check }),
  };
}

function safeDecode(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}
