import { readdirSync } from 'node:fs';
import { basename } from 'node:path';

/** Page names in navigation order. A page is a file in docs/ or the root folder, or is generated. */
const SECTIONS: readonly { title: string; folder?: string; names: readonly string[] }[] = [
  { title: 'Tutorial', names: ['index', 'tutorial'] },
  {
    title: 'How-to guides',
    folder: 'docs/guides',
    names: [
      'import',
      'machines',
      'change',
      'harden',
      'tutorials',
      'ansible',
      'writing',
      'protocols',
      'edit',
      'report',
      'live',
      'load',
      'virtual-time',
      'ci',
    ],
  },
  {
    title: 'Reference',
    folder: 'docs/reference',
    names: [
      'glossary',
      'commands',
      'test-runs',
      'judging',
      'input-files',
      'proxies',
      'rollout',
      'lab-file',
      'scenarios',
      'nodes',
      'blank-nodes',
      'labs',
      'faults',
      'checks',
      'warnings',
      'schedulers',
      'lint',
      'api',
      'dpvs-checklist',
    ],
  },
  {
    title: 'Known behaviour',
    folder: 'docs/known-behaviour',
    names: [
      'known-behaviour',
      'ipvs-behaviour',
      'keepalived-behaviour',
      'dpvs-behaviour',
      'routing-behaviour',
      'proxy-behaviour',
      'cluster-behaviour',
      'network-behaviour',
      'protocol-behaviour',
      'tool-behaviour',
    ],
  },
  {
    title: 'Explanation',
    folder: 'docs/explanation',
    names: ['modes', 'full-nat', 'default-test', 'verdicts', 'diagnosis'],
  },
  { title: 'Project', names: ['contributing', 'architecture', 'decisions', 'security', 'changelog'] },
];

/** Returns the sections of the sidebar. The pages of a section's folder that are not listed come last in it. */
export function listSections(): readonly { title: string; names: readonly string[] }[] {
  const listed = SECTIONS.flatMap(({ names }) => names);
  return SECTIONS.map(({ title, folder, names }) => {
    const pages = folder ? readdirSync(folder).map((file) => basename(file, '.md')) : [];
    return { title, names: [...names, ...pages.filter((name) => !listed.includes(name))] };
  });
}
