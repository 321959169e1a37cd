import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { collectManual, getTitle } from '../../../site-generator/collect.ts';
import { findDeadLinks } from '../../../site-generator/markdown.ts';
import { listSections } from '../../../site-generator/sidebar.ts';
import { listLabNames } from '../../../src/config/discovery.ts';

describe('the manual', () => {
  it('has no dead links, and a page for each sidebar entry and topic', () => {
    const { pages, topics } = collectManual();
    for (const name of listSections().flatMap(({ names }) => names)) expect(getTitle(pages, name)).not.toBe('');
    expect(pages.get('api')).toMatch(/## Failure reasons.*`needs-real-time`/s);
    expect(topics).toMatchObject({
      index: '/index.html',
      dr: '/modes.html#dr',
      wrr: '/schedulers.html#wrr',
      kill: '/faults.html#kill',
      'failover.outage': '/checks.html#failoveroutage',
      up: '/commands.html#lab-up',
      'dr-one-arm': '/lab-dr-one-arm.html',
      'track-weight': '/lint.html#track-weight',
    });
  });

  it('reports links to missing pages and headings, but not code or external links', () => {
    const pages = new Map([
      [
        'a',
        '# A\n[1](/b.md#one-two) [2](#a) [3](/c.md) [4](/b.md#x) [5](#y) `[6](/d.md)` [7](https://example.org/e.md)',
      ],
      ['b', '## One, `two`\n```sh\n# x\n[8](/f.md)\n```'],
    ]);
    expect(findDeadLinks(pages)).toEqual(['a: /c.md', 'a: /b.md#x', 'a: #y']);
  });

  it.each(['ARCHITECTURE.md', 'CONTRIBUTING.md', 'docs/explanation/decisions.md'])(
    '%s names only source files that exist',
    (page) => {
      const paths = readFileSync(page, 'utf8').match(/(?<=`)[\w-]+\/[\w./-]+\.(ts|mjs|c)(?=`)/g) ?? [];
      // The tables name files from the folder that their row is about.
      const folders = ['.', 'src', ...readdirSync('src').map((name) => `src/${name}`)];
      expect(paths).not.toEqual([]);
      expect(paths.filter((path) => !folders.some((folder) => existsSync(`${folder}/${path}`)))).toEqual([]);
    },
  );

  it('lists every lab, and each README shows how to start it', () => {
    const index = readFileSync('docs/reference/labs.md', 'utf8');
    for (const name of listLabNames()) {
      expect(index.includes(`(../../labs/${name})`), `docs/reference/labs.md has a row for ${name}`).toBe(true);
      expect(readFileSync(`labs/${name}/README.md`, 'utf8')).toContain(`lab up ${name}`);
    }
  });
});
