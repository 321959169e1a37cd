import { formatColumns } from '../../../core/text/columns.ts';
import { describeDeploymentState, listDeployments } from '../../../deploy/observe.ts';
import { print, printJson } from '../../../report/terminal/print.ts';
import { withSession } from '../session.ts';

/** `lab ls`: lists the labs in the engine. */
export async function runLs(options: { json?: boolean }): Promise<number> {
  const labs = await withSession({ quiet: true }, async ({ engine }) => listDeployments(engine));
  const rows = labs.map((r) => ({
    name: r.name,
    lab: r.lab?.lab ?? '',
    state: describeDeploymentState(r),
    nodes: r.lab?.nodes.map((n) => n.name) ?? [...r.nodes.keys()],
    since: new Date((r.fabric?.createdAtSeconds ?? r.containers[0]?.createdAtSeconds ?? 0) * 1000).toISOString(),
  }));
  if (options.json) printJson(rows);
  else if (rows.length === 0) print('no lab is running');
  else
    print(
      formatColumns([
        ['NAME', 'LAB', 'STATE', 'NODES', 'SINCE'],
        ...rows.map((r) => [r.name, r.lab, r.state, String(r.nodes.length), r.since]),
      ]),
    );
  return 0;
}
