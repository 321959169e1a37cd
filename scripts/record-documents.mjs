// Records the service tables and client responses of labs that reproduce a source document. The output goes to
// docs/documents/LAB.txt and appears in the manual.
//
// Usage: node scripts/record-documents.mjs LAB...
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { Lab } from 'lvslab';
import { parse } from 'yaml';

const FOLDER = 'docs/documents';
mkdirSync(FOLDER, { recursive: true });

for (const name of process.argv.slice(2)) {
  const { nodes } = parse(readFileSync(`labs/${name}/lab.yaml`, 'utf8'));
  const directors = Object.keys(nodes).filter((node) => nodes[node].kind === 'director');
  const notes = [];
  const onEvent = (event) => {
    if (event.type === 'note' && event.text.includes(' responded at ')) notes.push(event.text);
  };
  const lab = await Lab.up(name, { name: `record-${name}`, onEvent });
  try {
    const parts = [...notes];
    for (const node of directors)
      parts.push(`${node}# ipvsadm -Ln\n${(await lab.exec(node, 'ipvsadm', '-Ln')).stdout.trimEnd()}`);
    writeFileSync(`${FOLDER}/${name}.txt`, `${parts.join('\n\n')}\n`);
  } finally {
    await lab[Symbol.asyncDispose]();
  }
}
