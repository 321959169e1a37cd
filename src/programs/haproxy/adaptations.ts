// The lines that HAProxy rejects in the lab, and may accept on the user's machine.

import type { FileLine } from '../../core/model/proxy.ts';
import { findClosestMatch } from '../../core/text/suggest.ts';
import { findCitedLines, type RejectedFiles } from '../common/proxy-config.ts';
import { tokenizeLine } from './sections.ts';

/** Removed keywords, then those of HAProxy Enterprise and of the options that Debian's build lacks. */
export const OTHER_BUILD_PATTERN =
  /(not supported|doesn't exist) any ?more|please use the 'bind' keyword|no longer supported|(was|been) removed|deprecated|unknown keyword '(module-(load|path)|ssl-engine|(51degrees|deviceatlas|wurfl)-[\w-]+)'/i;

/** Finds the lines that name a backend which a further `-f` file may define. A name like that of a backend is a typo. */
function findBackendReferences(name: string, texts: RejectedFiles['texts']): readonly FileLine[] {
  const lines = [...texts].flatMap(([path, text]) =>
    text.split('\n').map((line, i) => ({ path, line: i + 1, words: tokenizeLine(line) })),
  );
  const backends = lines.flatMap(({ words: [keyword = '', own = ''] }) =>
    /^(backend|listen)$/.test(keyword) ? own : [],
  );
  if (findClosestMatch(name, backends)) return [];
  return lines
    .filter(({ words: [keyword = '', target] }) => /^(use|default)_backend$/.test(keyword) && target === name)
    .map(({ path, line }) => ({ path, line }));
}

export function findForeignLines(error: string, { texts, emptyFiles, isAdapted }: RejectedFiles): readonly FileLine[] {
  const [, backend] = /unable to find required (?:use|default)_backend: '([^']+)'/.exec(error) ?? [];
  if (backend !== undefined) return findBackendReferences(backend, texts);
  const mayLackLua = isAdapted || emptyFiles.some((path) => path.endsWith('.lua'));
  const isForeign =
    OTHER_BUILD_PATTERN.test(error) ||
    /module '[\w.-]+' not found/.test(error) ||
    (mayLackLua && /'lua\.\w/.test(error)) ||
    (isAdapted && /no such ACL/.test(error));
  return isForeign ? findCitedLines(error, texts) : [];
}

/** The keywords that HAProxy 2.1 has removed, and that have an exact successor. */
const SUCCESSORS: ReadonlyMap<string, string> = new Map([
  ['contimeout', 'timeout connect'],
  ['clitimeout', 'timeout client'],
  ['srvtimeout', 'timeout server'],
  ['redispatch', 'option redispatch'],
  ['block', 'http-request deny'],
]);

/** Writes a statement as HAProxy's error recommends, or else removes it. */
export function adaptStatement(text: string, line: number): string {
  const lines = text.split('\n');
  const index = line - 1;
  const statement = lines[index] ?? '';
  const [keyword = '', name, address] = tokenizeLine(statement);
  if (keyword === 'listen' || keyword === 'frontend') {
    // Until 1.5, this line could have the address. `bind` takes the place of an empty line, so that the lines below keep their numbers.
    const emptyIndex = lines.slice(0, index).findLastIndex((own) => tokenizeLine(own).length === 0);
    if (address === undefined) return text;
    const split = lines.toSpliced(index, 1, `${keyword} ${name}`, `bind ${address}`);
    return split.filter((_, i) => i !== emptyIndex).join('\n');
  }
  const successor = SUCCESSORS.get(keyword);
  return lines.with(index, successor ? statement.replace(keyword, successor) : '').join('\n');
}
