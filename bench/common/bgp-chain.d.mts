/** Writes two directors with four VIPs behind a chain of three FRR switches, and returns the path of the lab file. */
export function writeBgpChain(folder: string, holdSeconds: number): string;
