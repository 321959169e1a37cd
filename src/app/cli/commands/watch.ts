import { EXIT_CODES } from '../../../core/errors/failure.ts';
import { formatClock } from '../../../core/net/duration.ts';
import { formatColumns } from '../../../core/text/columns.ts';
import { pluralize } from '../../../core/text/pluralize.ts';
import { requireRunningLab } from '../../../deploy/observe.ts';
import type { Graph } from '../../../report/graph/graph.ts';
import { renderTopologyDiagram } from '../../../report/graph/text.ts';
import type { Timeline } from '../../../report/page/data.ts';
import { enterAlternateScreen, isTerminal, print, redraw } from '../../../report/terminal/print.ts';
import type { Style } from '../../../report/terminal/style.ts';
import { buildNodeBadges } from '../../live/badges.ts';
import { describeInstanceMasters } from '../../live/changes.ts';
import type { LiveState, LogEntry, PageMessage } from '../../live/messages.ts';
import { renderTimelineText } from '../../live/timeline-text.ts';
import { LabWatcher } from '../../live/watcher.ts';
import { withSession } from '../session.ts';

const MAX_VISIBLE_EVENTS = 8;

/** `lab watch`: shows a live view of a lab until interrupted. Without a terminal, prints one line per event. */
export async function runWatch(name: string, { probe }: { readonly probe: boolean }): Promise<number> {
  return withSession({ quiet: true }, async ({ engine, signal }) => {
    await requireRunningLab(engine, name);
    const isFullScreen = isTerminal('stdout');
    const log: LogEntry[] = [];
    let graph: Graph | undefined;
    let state: LiveState | undefined;
    let timeline: Timeline | undefined;
    const onMessage = (message: PageMessage) => {
      if (message.type === 'lab-info') graph = message.info.graph;
      if (message.type === 'state') state = message.state;
      if (message.type === 'timeline') timeline = message.timeline;
      if (message.type === 'log') {
        log.push(...message.entries);
        if (!isFullScreen) for (const entry of message.entries) print(formatLogEntry(entry));
      }
      if (isFullScreen && !signal.aborted && state && message.type !== 'lab-info')
        redraw(renderWatchScreen(state, graph, timeline, log.slice(-MAX_VISIBLE_EVENTS)), colorize);
    };
    const restoreScreen = isFullScreen ? enterAlternateScreen() : undefined;
    const watcher = new LabWatcher(engine, name, { probe, send: onMessage });
    await new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }));
    restoreScreen?.();
    await watcher.stop();
    return EXIT_CODES.ok;
  });
}

function formatLogEntry({ timeMs, text }: LogEntry): string {
  return `${formatClock(timeMs)} ${text}`;
}

/** Colours the timeline symbols and problem lines. */
function colorize(line: string, { red, green, yellow }: Style): string {
  return line
    .replace(/×+/g, red)
    .replace(/▂+/g, green)
    .replace(/█+/g, yellow)
    .replace(/^(problem|active faults): (?!none).*/, red);
}

/** Renders a text version of the `lab ui` page, most important information first. */
export function renderWatchScreen(
  state: LiveState,
  graph: Graph | undefined,
  timeline: Timeline | undefined,
  log: readonly LogEntry[],
): string {
  const { name, status, problem, nodes, masters, activeChanges, tables, probeStatus } = state;
  const down = nodes.filter((n) => n.state !== 'running');
  return [
    `${name}  ${status}, ${nodes.length - down.length} of ${pluralize(nodes.length, 'node')} running`,
    ...(problem === undefined ? [] : [`problem: ${problem}`]),
    ...down.map((n) => `problem: ${n.name} is ${n.state}`),
    `active faults: ${activeChanges.join(', ') || 'none'}`,
    ...masters.map((m) => describeInstanceMasters(m.instance, m.nodes)),
    '',
    ...(timeline ? renderTimelineText(timeline) : []),
    `probe: ${probeStatus}`,
    '',
    ...log.map(formatLogEntry),
    ...(graph && status === 'running' ? ['', renderTopology(state, graph)] : []),
    ...tables.map((t) => `\n${renderServiceTable(t)}`),
  ].join('\n');
}

/** Draws the topology with each node's current status instead of its kind and addresses. */
function renderTopology(state: LiveState, { columns, rows }: Graph): string {
  const badges = buildNodeBadges(state);
  return renderTopologyDiagram({
    columns: columns.map((c) => ({ ...c, kind: badges[c.name]?.text ?? c.kind })),
    rows: rows.map((r) => ({ ...r, cells: r.cells.map((end) => end && []) })),
  });
}

function renderServiceTable({ node, services }: LiveState['tables'][number]): string {
  return formatColumns(
    services.flatMap((s) => [
      [`${node}: ${s.name}`, s.scheduler, '', 'active', 'inactive', 'per second'],
      ...s.realServers.map((r) => [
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
