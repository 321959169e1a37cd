import { existsSync, readFileSync } from 'node:fs';
import { parse } from 'yaml';
import { catalogue } from './labs.ts';
import { escaped, type ManualPage } from './page.ts';
import { way } from './Way.tsx';

interface SourceDocument {
  readonly name: string;
  readonly title: string;
  readonly about: string;
  /** The document's original commands, keyed by the lab that reproduces them. */
  readonly labs: Readonly<Record<string, string>>;
}

/** Builds a page per source document, comparing its commands with the lab file and the recorded output. */
export function documentPages(): readonly ManualPage[] {
  const all = parse(readFileSync('docs/documents.yaml', 'utf8')) as readonly SourceDocument[];
  return all.map(({ name, title, about, labs }) => ({
    name: `document-${name}`,
    title,
    part: 'Documents',
    body: [`<p>${escaped(about)}</p>`, ...Object.entries(labs).map(([lab, there]) => section(lab, there))].join('\n'),
  }));
}

function section(name: string, there: string): string {
  const lab = catalogue.get(name);
  if (!lab) throw new Error(`docs/documents.yaml refers to unknown lab ${name}`);
  const record = `docs/documents/${name}.txt`;
  const out = existsSync(record)
    ? `<pre><code>${escaped(readFileSync(record, 'utf8'))}</code></pre>`
    : '<p>No output is recorded because this lab requires your own DPVS build.</p>';
  const file = readFileSync(`labs/${name}/lab.yaml`, 'utf8').replace(/^#.*\n/, '');
  return `<h2 id="${name}">${name}</h2>
<p>${escaped(lab.source)}</p>
${way({ lab, explained: false })}
<div class="beside">
<section><h3>The document</h3><pre><code>${escaped(there)}</code></pre></section>
<section><h3>The lab file</h3><pre><code>${escaped(file)}</code></pre></section>
</div>
<h3>Output</h3>
<pre><code>lab test ${name}</code></pre>
${out}`;
}
