import { readdirSync } from 'node:fs';
import { basename } from 'node:path';

const HOW_TO_GUIDES = 'How-to guides';

/** Page names in navigation order. A page is a file in docs/ or the root folder, or is generated. */
const SECTIONS: Readonly<Record<string, readonly string[]>> = {
  Tutorial: ['index', 'tutorial'],
  [HOW_TO_GUIDES]: [
    'writing',
    'import',
    'edit',
    'load',
    'virtual-time',
    'explore',
    'report',
    'live',
    'ci',
    'many-machines',
    'library',
    'kernels',
    'dpvs',
    'images',
  ],
  Reference: [
    'commands',
    'lab-file',
    'labs',
    'faults',
    'checks',
    'schedulers',
    'lint',
    'api',
    'known-behaviour',
    'where',
    'engines',
    'dpvs-checklist',
  ],
  Explanation: ['modes', 'full-nat', 'verdicts', 'diagnosis', 'measured', 'flakes', 'mutants', 'security', 'peers'],
  Project: ['contributing', 'architecture', 'decisions', 'changelog'],
};

/** Returns the sections of the sidebar. Files in docs/ that no section lists are how-to guides. */
export function listSections(): readonly { title: string; names: readonly string[] }[] {
  const listed = Object.values(SECTIONS).flat();
  const unlisted = readdirSync('docs')
    .filter((file) => file.endsWith('.md'))
    .map((file) => basename(file, '.md'))
    .filter((name) => !listed.includes(name));
  return Object.entries(SECTIONS).map(([title, names]) => ({
    title,
    names: title === HOW_TO_GUIDES ? [...names, ...unlisted] : names,
  }));
}
