import { existsSync, readFileSync } from 'node:fs';
import { parse } from 'yaml';
import { catalogue } from './labs.ts';
import { renderPacketPath } from './PacketPath.tsx';
import { escapeHtml, type ManualPage } from './page.ts';

interface SourceDocument {
  readonly name: string;
  readonly title: string;
  readonly about: string;
  /** The document's original commands, keyed by the lab that reproduces them. */
  readonly labs: Readonly<Record<string, string>>;
}

/** Builds a page per source document, comparing its commands with the lab file and the recorded output. */
export function buildDocumentPages(): readonly ManualPage[] {
  const documents = parse(readFileSync('docs/documents.yaml', 'utf8')) as readonly SourceDocument[];
  return documents.map(({ name, title, about, labs }) => ({
    name: `document-${name}`,
    title,
    section: 'Documents',
    body: [
      `<p>${escapeHtml(about)}</p>`,
      ...Object.entries(labs).map(([lab, originalCommands]) => renderSection(lab, originalCommands)),
    ].join('\n'),
  }));
}

function renderSection(name: string, originalCommands: string): string {
  const lab = catalogue.get(name);
  if (!lab) throw new Error(`docs/documents.yaml refers to unknown lab ${name}`);
  const recordingPath = `docs/documents/${name}.txt`;
  const outputHtml = existsSync(recordingPath)
    ? `<pre><code>${escapeHtml(readFileSync(recordingPath, 'utf8'))}</code></pre>`
    : '<p>No output is recorded because this lab requires your own DPVS build.</p>';
  const file = readFileSync(`labs/${name}/lab.yaml`, 'utf8').replace(/^#.*\n/, '');
  return `<h2 id="${name}">${name}</h2>
<p>${escapeHtml(lab.source)}</p>
${renderPacketPath({ lab, showHops: false })}
<div class="side-by-side">
<section><h3>The document</h3><pre><code>${escapeHtml(originalCommands)}</code></pre></section>
<section><h3>The lab file</h3><pre><code>${escapeHtml(file)}</code></pre></section>
</div>
<h3>Output</h3>
<pre><code>lab test ${name}</code></pre>
${outputHtml}`;
}
