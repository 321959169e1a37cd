import { join } from 'node:path';
import { $ } from 'zx';
import { root } from '../common/trees.mjs';

/** Longer than an owner would wait for a first answer. */
const TIMEOUT = '10m';

export const LAB_NAME = `corpus-${process.pid}`;

/** Runs `lab` in a set-up's folder. After the timeout it is interrupted, so that it removes its lab. */
export function runLab({ folder }, ...args) {
  const options = { cwd: folder, quiet: true, nothrow: true, timeout: TIMEOUT, timeoutSignal: 'SIGINT' };
  return $(options)`${join(root, 'bin/lab')} ${args}`;
}
