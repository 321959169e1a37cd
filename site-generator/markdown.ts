import Slugger, { slug } from 'github-slugger';
import type { CheckId } from '../src/core/model/checks.ts';

/** Joins Markdown blocks and omits empty ones. */
export function joinBlocks(...blocks: readonly string[]): string {
  return blocks.filter((block) => block !== '').join('\n\n');
}

export function renderCode(language: string, code: string): string {
  return `\`\`\`${language}\n${code.trimEnd()}\n\`\`\``;
}

/** Renders a list below an introduction, or nothing if there are no items. */
export function renderList(introduction: string, items: readonly string[]): string {
  return items.length === 0 ? '' : joinBlocks(introduction, items.map((item) => `- ${item}`).join('\n'));
}

export function linkToCheck(id: CheckId): string {
  return `[${id}](/checks.md#${slug(id)})`;
}

export function toSentence(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
}

/** Matches fenced code, inline code or a link's target. Only a target has a capture group. */
const CODE_OR_LINK = /^```[\s\S]*?^```|`[^`\n]*`|(?<=\]\()([^)\s]+)(?=\))/gm;

/** Replaces the target of each link and image outside code. */
export function replaceLinks(markdown: string, replace: (target: string) => string): string {
  return markdown.replace(CODE_OR_LINK, (match, target?: string) => (target ? replace(target) : match));
}

/** Returns the headings of a page, with the anchors that GitHub and the manual give them. */
export function listHeadings(markdown: string): readonly { level: number; text: string; anchor: string }[] {
  const slugger = new Slugger();
  const prose = markdown.replace(/^```[\s\S]*?^```/gm, '');
  return [...prose.matchAll(/^(#+) (.+)$/gm)].map(([, marks = '', text = '']) => ({
    level: marks.length,
    text,
    anchor: slugger.slug(text),
  }));
}

/** Lists the links whose page or heading does not exist. VitePress checks only the page. */
export function findDeadLinks(pages: ReadonlyMap<string, string>): readonly string[] {
  const anchors = new Map([...pages].map(([name, text]) => [name, listHeadings(text).map(({ anchor }) => anchor)]));
  const deadLinks: string[] = [];
  for (const [name, markdown] of pages)
    replaceLinks(markdown, (target) => {
      const [isInternal, page = name, anchor] = /^(?:\/(.+)\.md)?(?:#(.*))?$/.exec(target) ?? [];
      const exists = anchor === undefined ? anchors.has(page) : anchors.get(page)?.includes(anchor);
      if (isInternal && !exists) deadLinks.push(`${name}: ${target}`);
      return target;
    });
  return deadLinks;
}
