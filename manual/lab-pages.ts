import { existsSync, readFileSync } from 'node:fs';
import { renderManualMarkdown } from './guides.ts';
import { catalogue } from './labs.ts';
import { renderPacketPath } from './PacketPath.tsx';
import { escapeHtml, type ManualPage } from './page.ts';

/** Builds a page per catalogue lab, with its README, topology and packet paths. */
export function buildCataloguePages(): readonly ManualPage[] {
  return [...catalogue].map(([name, lab]) => {
    const path = `labs/${name}/README.md`;
    const text = existsSync(path) ? readFileSync(path, 'utf8').replace(/^# .+\n/m, '') : '';
    const introduction = text === '' ? `<p>${escapeHtml(lab.source)}</p>` : renderManualMarkdown(text, path);
    return {
      name: `lab-${name}`,
      title: name,
      section: 'Labs',
      body: `${introduction}\n<h2>How packets travel</h2>\n${renderPacketPath({ lab })}`,
    };
  });
}
