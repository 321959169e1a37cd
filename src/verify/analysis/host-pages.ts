// Many clusters give each director a page that names it, so that a failover can be seen in a browser.

import type { Lab } from '../../core/model/lab.ts';
import { getDirectors, getNodeAddresses } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { memoize } from '../../core/util/memoize.ts';
import { readFileText } from '../../nodes/base/node-config.ts';

const FNV_OFFSET = 2_166_136_261;
const FNV_PRIME = 16_777_619;

const PAGE_PATH = /\.(html?|txt)$/;
const ROLES = ['master', 'primary', 'main', 'active', 'backup', 'slave', 'secondary', 'standby', 'passive'];

/** Returns the digest that a client reports for a static page: FNV-1a of its letters (images/node/src/common/response.c). */
export function computePageDigest(text: string): number {
  const letters = Buffer.from(text.replaceAll(/[^a-zA-Z\P{ASCII}]/gu, ''));
  return letters.reduce((digest, byte) => Math.imul(digest ^ byte, FNV_PRIME) >>> 0, FNV_OFFSET);
}

/** A browser does not show these, and a class such as `btn-primary` names no role. */
const MARKUP = /<(script|style)\b.*?<\/\1>|<!--.*?-->|<[^>]*>/gis;

/** The parts of the markup that change what a page does: its scripts, and the targets of its links, images and forms. */
const BEHAVIOUR = /<script\b.*?<\/script>|\b(href|src|action)\s*=\s*("[^"]*"|'[^']*'|[^\s>]+)/gis;

/** Matches a label as a whole word. The host web-1 may call itself "Web 1" or "web1". */
function createLabelPattern(label: string): RegExp {
  const parts = label.split(/[_-]|(?<=[a-z])(?=\d)/i).map((part) => RegExp.escape(part));
  return new RegExp(`\\b${parts.join('[\\s_-]?')}\\b`, 'gi');
}

interface HostPage {
  readonly path: string;
  readonly digest: number;
  /** The roles, and the name and addresses of its host, that the page shows. */
  readonly labels: readonly string[];
  /** The numbers by which its host may be known. Unlike a label, a number does not show that a page is about its host. */
  readonly hostNumbers: readonly string[];
  /** What a browser shows. */
  readonly text: string;
  /** Its scripts and links. No part of them counts as a label. */
  readonly behaviour: string;
}

/** Returns a director's position, the numbers in its name and its priorities, as in "Server 2, priority 90". */
function listHostNumbers(lab: Lab, node: LabNode): readonly string[] {
  const position = getDirectors(lab).indexOf(node) + 1;
  const members = lab.vrrp.flatMap(({ members }) => members).filter((member) => member.node === node.name);
  const priorities = members.map(({ configuredPriority }) => configuredPriority);
  return [position, ...(node.name.match(/\d+/g) ?? []), ...priorities].map((number) => String(Number(number)));
}

function listHostPages(lab: Lab, node: LabNode): readonly HostPage[] {
  const candidates = [...ROLES, node.name, ...getNodeAddresses(node)];
  const hostNumbers = listHostNumbers(lab, node);
  const pages = Object.entries(node.files).filter(([path]) => PAGE_PATH.test(path));
  return pages.map(([path, file]) => {
    const source = readFileText(file);
    const text = source.replaceAll(MARKUP, ' ');
    const labels = candidates.filter((label) => createLabelPattern(label).test(text));
    const behaviour = (source.match(BEHAVIOUR) ?? []).join(' ');
    return { path, digest: computePageDigest(source), labels, hostNumbers, text, behaviour };
  });
}

const listDirectorPages = memoize((lab: Lab) => getDirectors(lab).flatMap((node) => listHostPages(lab, node)));

/** The lab may have invented a director's address, so any address on a page may be that of its host. */
const IPV4_ADDRESS = /\b\d+(\.\d+){3}\b/g;

/** Returns the words and numbers of a page, except those that identify one of the hosts. */
function listUnlabelledWords({ text }: HostPage, pages: readonly HostPage[]): readonly string[] {
  const labels = pages.flatMap((page) => page.labels);
  const hostNumbers = pages.flatMap((page) => page.hostNumbers);
  const unlabelled = labels.reduce((rest, label) => rest.replaceAll(createLabelPattern(label), ' '), text);
  const words = unlabelled.replaceAll(IPV4_ADDRESS, ' ').match(/\p{L}+|\d+/gu) ?? [];
  return words.filter((word) => !hostNumbers.includes(String(Number(word)))).map((word) => word.toLowerCase());
}

/** Returns whether two pages differ only in labels. Any other difference may be that of an outdated page. */
function areLabelledVersions(first: HostPage, second: HostPage): boolean {
  // A word that both versions have, as in "online backup", does not tell the hosts apart.
  const hasOwnLabel = (page: HostPage, other: HostPage) => page.labels.some((label) => !other.labels.includes(label));
  const areLabelled = hasOwnLabel(first, second) && hasOwnLabel(second, first);
  const pages = [first, second];
  const haveSameText = listUnlabelledWords(first, pages).join() === listUnlabelledWords(second, pages).join();
  return first.path === second.path && areLabelled && haveSameText && first.behaviour === second.behaviour;
}

/** Returns whether a response is one director's version of a page that another has sent, and differs only in the host or role that it names. */
export function isPageOfOtherHost(lab: Lab, digest: number, knownDigests: readonly number[]): boolean {
  const pages = listDirectorPages(lab);
  const knownPages = pages.filter((page) => knownDigests.includes(page.digest));
  return pages.some((page) => page.digest === digest && knownPages.some((known) => areLabelledVersions(page, known)));
}
