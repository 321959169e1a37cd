import { table } from '../columns.ts';
import { counted } from '../counted.ts';
import { EXIT } from '../failure.ts';
import type { Graph } from '../graph/graph.ts';
import { drawingText } from '../graph/text.ts';
import { masterWords } from '../live/changes.ts';
import type { LiveState, LogEntry, PageMessage } from '../live/data.ts';
import { signsOf } from '../live/signs.ts';
import { stripText } from '../live/strip-text.ts';
import { LabWatcher } from '../live/watch.ts';
import { formatClock } from '../net/duration.ts';
import { isTerminal, print, redraw, takeScreen } from '../output/print.ts';
import type { Style } from '../output/style.ts';
import type { Timeline } from '../page/data.ts';
import { mustRun } from '../plan/observe.ts';
import { withSession } from './session.ts';

const EVENTS = 8;

/** `lab watch`: shows a live view of a lab until interrupted. Without a terminal, prints one line per event. */
export async function watch(name: string, { probe }: { readonly probe: boolean }): Promise<number> {
  return withSession({ quiet: true }, async ({ engine, signal }) => {
    await mustRun(engine, name);
    const screen = isTerminal('stdout');
    const log: LogEntry[] = [];
    let graph: Graph | undefined;
    let state: LiveState | undefined;
    let timeline: Timeline | undefined;
    const tell = (message: PageMessage) => {
      if (message.type === 'facts') graph = message.facts.graph;
      if (message.type === 'state') state = message.state;
      if (message.type === 'strip') timeline = message.timeline;
      if (message.type === 'log') {
        log.push(...message.entries);
        if (!screen) for (const entry of message.entries) print(entryText(entry));
      }
      if (screen && !signal.aborted && state && message.type !== 'facts')
        redraw(screenText(state, graph, timeline, log.slice(-EVENTS)), paint);
    };
    const giveBack = screen ? takeScreen() : undefined;
    const watching = new LabWatcher(engine, name, { probe, tell });
    await new Promise<void>((ended) => signal.addEventListener('abort', () => ended(), { once: true }));
    giveBack?.();
    await watching.stop();
    return EXIT.ok;
  });
}

function entryText({ at, text }: LogEntry): string {
  return `${formatClock(at)} ${text}`;
}

/** Colours the timeline symbols and problem lines. */
function paint(line: string, { red, green, yellow }: Style): string {
  return line
    .replace(/×+/g, red)
    .replace(/▂+/g, green)
    .replace(/█+/g, yellow)
    .replace(/^(problem|active faults): (?!none).*/, red);
}

/** Renders a text version of the `lab ui` page, most important information first. */
export function screenText(
  state: LiveState,
  graph: Graph | undefined,
  timeline: Timeline | undefined,
  log: readonly LogEntry[],
): string {
  const { name, up, trouble, nodes, masters, active, tables, probe } = state;
  const down = nodes.filter((n) => n.state !== 'running');
  return [
    `${name}  ${up}, ${nodes.length - down.length} of ${counted(nodes.length, 'node')} running`,
    ...(trouble === undefined ? [] : [`problem: ${trouble}`]),
    ...down.map((n) => `problem: ${n.name} is ${n.state}`),
    `active faults: ${active.join(', ') || 'none'}`,
    ...masters.map((m) => masterWords(m.instance, m.nodes)),
    '',
    ...(timeline ? stripText(timeline) : []),
    `probe: ${probe}`,
    '',
    ...log.map(entryText),
    ...(graph && up === 'running' ? ['', topologyText(state, graph)] : []),
    ...tables.map((t) => `\n${tableText(t)}`),
  ].join('\n');
}

/** Draws the topology with each node's current status instead of its kind and addresses. */
function topologyText(state: LiveState, { columns, rows }: Graph): string {
  const signs = signsOf(state);
  return drawingText({
    columns: columns.map((c) => ({ ...c, kind: signs[c.name]?.text ?? c.kind })),
    rows: rows.map((r) => ({ ...r, ends: r.ends.map((end) => end && []) })),
  });
}

function tableText({ node, services }: LiveState['tables'][number]): string {
  return table(
    services.flatMap((s) => [
      [`${node}: ${s.name}`, s.scheduler, '', 'active', 'inactive', 'per second'],
      ...s.reals.map((r) => [
        `  -> ${r.node}`,
        r.forward,
        `weight ${r.weight}`,
        String(r.active),
        String(r.inactive),
        String(r.rate ?? ''),
      ]),
    ]),
  );
}
