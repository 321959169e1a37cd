// Many clusters give each director a page that names it, so that a failover can be seen in a browser.

import type { Lab } from '../../core/model/lab.ts';
import { getDirectors, getNodeAddresses } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { memoize } from '../../core/util/memoize.ts';
import { readFileText } from '../../nodes/base/node-config.ts';

const FNV_OFFSET = 2_166_136_261;
const FNV_PRIME = 16_777_619;

const PAGE_PATH = /\.(html?|txt)$/;
const ROLE = /\b(master|primary|backup|slave|secondary|standby)\b/i;

/** Returns the digest that a client reports for a static page: FNV-1a of its letters (images/node/src/common/response.c). */
export function computePageDigest(text: string): number {
  const letters = Buffer.from(text.replaceAll(/[^a-zA-Z\P{ASCII}]/gu, ''));
  return letters.reduce((digest, byte) => Math.imul(digest ^ byte, FNV_PRIME) >>> 0, FNV_OFFSET);
}

/** A browser does not show these, and a class such as `btn-primary` names no role. */
const MARKUP = /<(script|style)\b.*?<\/\1>|<!--.*?-->|<[^>]*>/gis;

function identifiesHost(page: string, node: LabNode): boolean {
  const text = page.replaceAll(MARKUP, ' ');
  const normalize = (words: string) => words.toLowerCase().replaceAll(/[\s_-]/g, '');
  const names = [node.name, ...getNodeAddresses(node)];
  return ROLE.test(text) || names.some((name) => normalize(text).includes(normalize(name)));
}

function listHostPages(node: LabNode) {
  return Object.entries(node.files)
    .filter(([path]) => PAGE_PATH.test(path))
    .map(([path, file]) => ({ path, text: readFileText(file) }))
    .filter(({ text }) => identifiesHost(text, node))
    .map(({ path, text }) => ({ path, digest: computePageDigest(text) }));
}

const listDirectorPages = memoize((lab: Lab) => getDirectors(lab).flatMap(listHostPages));

/** Returns whether a response is one director's version of a page that another has sent, and each version names its host. */
export function isPageOfOtherHost(lab: Lab, digest: number, knownDigests: readonly number[]): boolean {
  const pages = listDirectorPages(lab);
  const knownPaths = pages.filter((page) => knownDigests.includes(page.digest)).map(({ path }) => path);
  return pages.some((page) => page.digest === digest && knownPaths.includes(page.path));
}
