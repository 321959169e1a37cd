/**
 * Keeps the digest of the files with which each variant was recorded, in one JSON file for each group. It is not in the
 * recording, so that a change without an effect, such as a new comment, need not rewrite a binary file.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { VARIANT_RECORDINGS_FOLDER } from '../archive.ts';

function getDigestsPath(group: string): string {
  return join(VARIANT_RECORDINGS_FOLDER, group, 'digests.json');
}

/** Returns the digests of a group by the last part of each variant's name. */
export function readDigests(group: string): Readonly<Record<string, string>> {
  const path = getDigestsPath(group);
  return existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : {};
}

/** @param name `GROUP/TITLE`. */
export function findDigest(name: string): string | undefined {
  return readDigests(dirname(name))[basename(name)];
}

/** @param name `GROUP/TITLE`. */
export function saveDigest(name: string, digest: string): void {
  const group = dirname(name);
  const digests = { ...readDigests(group), [basename(name)]: digest };
  const sortedNames = Object.keys(digests).sort();
  writeFileSync(getDigestsPath(group), `${JSON.stringify(digests, sortedNames, 2)}\n`);
}
