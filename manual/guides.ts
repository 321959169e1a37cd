import { existsSync, readFileSync } from 'node:fs';
import { basename, dirname, join, normalize } from 'node:path';
import MarkdownIt from 'markdown-it';
import anchor from 'markdown-it-anchor';
import type { ManualPage } from './page.ts';

/** The Markdown files included in the manual, in navigation order. */
const GUIDES: Readonly<Record<string, ManualPage['section']>> = {
  'docs/tutorial.md': 'Start',
  'README.md': 'Start',
  'docs/writing.md': 'Guides',
  'docs/verdicts.md': 'Guides',
  'docs/diagnosis.md': 'Guides',
  'docs/kernels.md': 'Guides',
  'docs/dpvs.md': 'Guides',
  'docs/images.md': 'Guides',
  'docs/live.md': 'Guides',
  'docs/library.md': 'Guides',
  'docs/ci.md': 'Guides',
  'docs/import.md': 'Guides',
  'docs/many-machines.md': 'Guides',
  'docs/where.md': 'Guides',
  'docs/lab-file.md': 'Reference',
  'docs/lint.md': 'Reference',
  'docs/known-behaviour.md': 'Reference',
  'docs/deprecations.md': 'Reference',
  'docs/dpvs-checklist.md': 'Reference',
  'ARCHITECTURE.md': 'About lvslab',
  'CONTRIBUTING.md': 'About lvslab',
  'SECURITY.md': 'About lvslab',
  'docs/decisions.md': 'About lvslab',
  'docs/peers.md': 'About lvslab',
  'docs/engines.md': 'About lvslab',
  'docs/measured.md': 'About lvslab',
  'docs/flakes.md': 'About lvslab',
  'docs/mutants.md': 'About lvslab',
  'CHANGELOG.md': 'About lvslab',
};

export function buildGuidePages(): readonly ManualPage[] {
  return Object.entries(GUIDES).map(([path, section]) => {
    const text = readFileSync(path, 'utf8');
    const [, title = path] = /^# (.+)$/m.exec(text) ?? [];
    return { name: toPageName(path), title, section, body: renderManualMarkdown(text.replace(/^# .+\n/m, ''), path) };
  });
}

function toPageName(path: string): string {
  return basename(path, '.md').toLowerCase();
}

/** Renders Markdown as HTML and rewrites links to point to manual pages. */
export function renderManualMarkdown(text: string, path: string): string {
  const markdown = new MarkdownIt({ html: false, linkify: false }).use(anchor);
  const rewriteLink = (target: string) => {
    if (/^[a-z]+:|^#/.test(target)) return target;
    const [file = '', fragment] = target.split('#');
    const targetPath = normalize(join(dirname(path), file));
    if (!existsSync(targetPath)) throw new Error(`${path} has a link to ${target}, which does not exist`);
    const suffix = fragment === undefined ? '' : `#${fragment}`;
    if (targetPath in GUIDES) return `${toPageName(targetPath)}.html${suffix}`;
    if (dirname(targetPath) === 'labs') return `lab-${basename(targetPath)}.html${suffix}`;
    return targetPath.endsWith('.png') ? basename(targetPath) : `../${targetPath}`; // valid in both a clone and the package
  };
  markdown.core.ruler.push('links', ({ tokens }) => {
    for (const token of tokens.flatMap((t) => t.children ?? []))
      for (const name of ['href', 'src']) {
        const target = token.attrGet(name);
        if (target !== null) token.attrSet(name, rewriteLink(String(target)));
      }
  });
  return markdown.render(text);
}
