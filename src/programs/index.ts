import { frr } from './frr/index.ts';
import { haproxy } from './haproxy/index.ts';
import { ipvs } from './ipvs/index.ts';
import { keepalived } from './keepalived/index.ts';
import { nginx } from './nginx/index.ts';
import type { Program } from './program.ts';

/** Every program whose files lvslab reads. */
const PROGRAMS: readonly Program[] = [keepalived, haproxy, nginx, ipvs, frr];

/** Returns the program that a configuration is for, or undefined if none recognizes it. */
export function detectProgram(text: string): Program | undefined {
  return PROGRAMS.find((program) => program.recognizes(text));
}

/** Returns how messages call the program that a node's key names. Any other key stands for itself. */
export function getProgramTitle(key: string): string {
  return PROGRAMS.find(({ name }) => name === key)?.title ?? key;
}
