/** Builds the report template, with `@@DATA@@` as the data placeholder. */
export function pageShell(): Promise<string>;

/** Builds the live page, which may only connect to its own server. */
export function livePage(): Promise<string>;
