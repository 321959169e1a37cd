import type { LabFile } from '../../test/lab.ts';

/** Generates a lab deterministically from a seed. */
export function generateLab(seed: number): LabFile;
