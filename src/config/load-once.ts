// A test needs its lab several times: to validate an import, to find its name, to run it and to lint it.

import { resolve } from 'node:path';
import type { Diagnostic } from '../core/errors/diagnostic.ts';
import { ok, type Result } from '../core/errors/result.ts';
import { readFileSafely } from '../core/util/safe-read.ts';
import { getDriver } from '../programs/drivers/index.ts';
import { type LabFile, type ReadOptions, readLabFile } from './read.ts';
import { LAB_FILE_LIMITS } from './source.ts';

type LoadOptions = Pick<ReadOptions, 'name' | 'allowOutside' | 'driver' | 'dpvsPorts' | 'servers' | 'learnedNetworks'>;

/** Absent unless a command has said that the files do not change. */
let lastLoad: { key?: string; labFile?: LabFile } | undefined;

/** Runs `work`, which does not expect the files that a lab refers to to change. `readLabFileOnce` can then reuse a lab. */
export async function withUnchangedFiles<T>(work: () => T | Promise<T>): Promise<T> {
  lastLoad = {};
  try {
    return await work();
  } finally {
    lastLoad = undefined;
  }
}

/**
 * Like `readLabFile`. Inside `withUnchangedFiles`, it returns the last lab again if the lab file, the options and the
 * `LAB_` variables are the same.
 */
export function readLabFileOnce(file: string, options: LoadOptions): Result<LabFile, readonly Diagnostic[]> {
  const { name, allowOutside = false, driver, dpvsPorts, servers, learnedNetworks } = options;
  const settings = { allowOutside, driver, dpvsPorts, servers, learnedNetworks };
  if (!lastLoad) return readLabFile(file, { ...settings, name });
  const content = readFileSafely(file, { rootDir: undefined, maxBytes: LAB_FILE_LIMITS.bytes });
  const variables = Object.entries(process.env).filter(([variable]) => variable.startsWith('LAB_'));
  const key = JSON.stringify([
    resolve(file),
    content.ok && content.value.bytes.toString('latin1'),
    settings,
    variables,
  ]);
  const last = lastLoad.key === key ? lastLoad.labFile : undefined;
  if (last && last.lab.name === (name ?? last.lab.lab)) return ok(last);
  const result = readLabFile(file, { ...settings, name });
  if (result.ok && !dependsOnBuild(result.value)) lastLoad = { key, labFile: result.value };
  return result;
}

/** What a driver's build supports is known only once the engine has inspected it. */
function dependsOnBuild({ lab }: LabFile): boolean {
  return lab.nodes.some((node) => node.driver !== undefined && getDriver(node).inspectBuild !== undefined);
}
