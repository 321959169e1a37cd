/** Returns the active Docker context, or undefined for the default one. */
export function getDockerContext(env: NodeJS.ProcessEnv): string | undefined;

/** Waits until an engine responds, installing and starting one if needed. `report` receives progress messages. */
export function ensureEngine(report: (text: string) => void): Promise<void>;
