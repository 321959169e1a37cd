/** Builds the report template, with `@@DATA@@` as the data placeholder. */
export function buildReportTemplate(): Promise<string>;

/** Builds the live page, which may only connect to its own server. */
export function buildLivePage(): Promise<string>;
