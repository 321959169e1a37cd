import { existsSync, readFileSync } from 'node:fs';
import { rendered } from './guides.ts';
import { catalogue } from './labs.ts';
import { escaped, type ManualPage } from './page.ts';
import { way } from './Way.tsx';

/** Builds a page per catalogue lab, with its README, topology and packet paths. */
export function labPages(): readonly ManualPage[] {
  return [...catalogue].map(([name, lab]) => {
    const path = `labs/${name}/README.md`;
    const text = existsSync(path) ? readFileSync(path, 'utf8').replace(/^# .+\n/m, '') : '';
    const about = text === '' ? `<p>${escaped(lab.source)}</p>` : rendered(text, path);
    return {
      name: `lab-${name}`,
      title: name,
      part: 'Labs',
      body: `${about}\n<h2>How packets travel</h2>\n${way({ lab })}`,
    };
  });
}
