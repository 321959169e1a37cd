import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { BUNDLED_LABS_FOLDER, listLabsInFolder } from '../../../config/discovery.ts';
import { formatColumns } from '../../../core/text/format.ts';
import { describeDeploymentState, listDeployments } from '../../../deploy/observe.ts';
import { print, printJson } from '../../../report/terminal/print.ts';
import { commonFlags, defineCommand, flag } from '../define-command.ts';
import { withSession } from '../session.ts';

export const lsCommand = defineCommand({
  flags: { bundled: flag('--bundled', 'List the labs that come with lvslab instead'), json: commonFlags.json() },
  examples: ['lab ls', 'lab ls --bundled', 'lab ls --json'],
  run: (_, options) => (options.bundled ? listBundledLabs(options) : runLs(options)),
});

/** `lab ls`: lists the labs in the engine. */
async function runLs(options: { json?: boolean }): Promise<void> {
  const labs = await withSession({ quiet: true }, async ({ engine }) => listDeployments(engine));
  const rows = labs.map((r) => ({
    name: r.name,
    lab: r.lab?.lab ?? '',
    state: describeDeploymentState(r),
    nodes: r.lab?.nodes.map((n) => n.name) ?? [...r.nodes.keys()],
    since: new Date((r.fabric?.createdAtSeconds ?? r.containers[0]?.createdAtSeconds ?? 0) * 1000).toISOString(),
  }));
  const cells = rows.map((r) => [r.name, r.lab, r.state, String(r.nodes.length), r.since]);
  if (options.json) printJson(rows);
  else if (rows.length === 0) print('no lab is running');
  else print(formatColumns([['NAME', 'LAB', 'STATE', 'NODES', 'SINCE'], ...cells]));
}

/** `lab ls --bundled`: lists each bundled lab with the title of its README. Does not need an engine. */
async function listBundledLabs(options: { json?: boolean }): Promise<void> {
  const rows = listLabsInFolder(BUNDLED_LABS_FOLDER).map((name) => ({
    name,
    description: /^# (.*)/.exec(readFileSync(join(BUNDLED_LABS_FOLDER, name, 'README.md'), 'utf8'))?.[1] ?? '',
  }));
  if (options.json) printJson(rows);
  else print(formatColumns([['NAME', 'DESCRIPTION'], ...rows.map(({ name, description }) => [name, description])]));
}
