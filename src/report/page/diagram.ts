import { buildWalkthroughsByMode, type PathLeg } from '../../cluster/paths/packet-path.ts';
import type { Hop } from '../../cluster/paths/route.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getLinkSegment, getLinks, getNode } from '../../core/model/lookup.ts';
import { sum, uniqueBy } from '../../core/util/lists.ts';
import { buildGraph, type Graph, type GraphPath } from '../graph/graph.ts';
import { buildServiceWalkthroughs, buildSnatWalkthrough } from '../graph/walkthrough.ts';
import { summarizeAddresses, summarizeVips } from './address-labels.ts';
import type { Diagram, DiagramLabel, DiagramLink, Polyline } from './data.ts';
import type { Translator } from './user-terms.ts';

/** Layout dimensions, in pixels. */
const CHAR_WIDTH = 7.3;
const LINE_HEIGHT = 16;
const HEADER_HEIGHT = 40;
const BOX_GAP = 26;
const LABEL_GAP = 12;
const MARGIN = 20;
const INSET = 18;
/** Space next to the node name for a status badge on the live page, such as `weight 100`. */
const BADGE_WIDTH = 80;
/** In characters. */
const MAX_LINE_LENGTH = 30;

/**
 * Measures each node and gives it a place in a grid. Band 0 is above the first segment, band 1 is between the first and
 * second, and so on. A node goes between the segments it connects, in the first column that is not blocked by another
 * node or link.
 */
function draftNodes({ columns, rows }: Graph, translate: Translator) {
  const blocked = new Set<string>();
  return columns.map(({ name, kind, notes }, index) => {
    const segmentIndexes = rows.flatMap(({ cells }, i) => (cells[index] ? i : []));
    const band = (segmentIndexes[0] ?? 0) + (segmentIndexes.length > 1 || kind === 'realserver' ? 1 : 0);
    const crossedBands = Array.from({ length: Math.max(band, ...segmentIndexes) - band + 1 }, (_, i) => band + i);
    let column = 0;
    while (crossedBands.some((b) => blocked.has(`${b} ${column}`))) column++;
    for (const b of crossedBands) blocked.add(`${b} ${column}`);

    const lines = summarizeVips(notes.flatMap(wrapText).map(toLabel));
    const links = segmentIndexes.map((segmentIndex) => {
      const texts = [...new Set(rows[segmentIndex]?.cells[index])];
      const labels = summarizeAddresses(summarizeVips(texts.map(toLabel)));
      const side: 'up' | 'down' = segmentIndex < band ? 'up' : 'down';
      return { segmentIndex, side, labels, width: INSET + Math.max(20, measureLabels(labels)) };
    });
    const label = translate(name);
    const headerWidth = Math.max(label.length * 8.6 + BADGE_WIDTH, kind.length * CHAR_WIDTH) + 2 * INSET;
    const sideWidths = ['up', 'down'].map((side) => sum(links.map((link) => (link.side === side ? link.width : 0))));
    const width = Math.max(headerWidth, measureLabels(lines) + 24, ...sideWidths);
    const height = HEADER_HEIGHT + lines.length * LINE_HEIGHT + (lines.length > 0 ? 8 : 0);
    return { band, column, links, box: { name, ...(label !== name && { label }), kind, width, height, lines } };
  });
}

function measureLabels(labels: readonly DiagramLabel[]): number {
  return Math.max(0, ...labels.map(({ text }) => text.length * CHAR_WIDTH));
}

/** Each band contains, top to bottom: labels of upward links, boxes, labels of downward links, and the segment. */
function stackBands(drafts: ReturnType<typeof draftNodes>, segmentCount: number) {
  const links = drafts.flatMap((draft) => draft.links);
  const countLabels = (segmentIndex: number, side: 'up' | 'down') =>
    Math.max(0, ...links.map((l) => (l.segmentIndex === segmentIndex && l.side === side ? l.labels.length : 0)));
  let y = MARGIN;
  return Array.from({ length: segmentCount + 1 }, (_, band) => {
    const labelY = y + LABEL_GAP;
    const upperLabelCount = countLabels(band - 1, 'up');
    const boxHeight = Math.max(0, ...drafts.map((draft) => (draft.band === band ? draft.box.height : 0)));
    if (upperLabelCount > 0 || (boxHeight > 0 && band > 0)) y += upperLabelCount * LINE_HEIGHT + 2 * LABEL_GAP;
    const boxY = y;
    y += boxHeight;
    if (band < segmentCount) y += countLabels(band, 'down') * LINE_HEIGHT + 2 * LABEL_GAP;
    return { labelY, boxY, endY: y };
  });
}

/** Lays out a topology diagram: horizontal segments, rows of nodes between them, and packet paths. */
export function buildDiagram(lab: Lab, translate: Translator = (text) => text): Diagram {
  const graph = buildGraph(lab);
  const drafts = draftNodes(graph, translate);
  const bands = stackBands(drafts, graph.rows.length);
  const captions = graph.rows.flatMap(({ segment, subnets }) => [segment, ...subnets]);
  const left = MARGIN + Math.max(0, ...captions.map(({ length }) => length)) * CHAR_WIDTH + 20;
  const getColumnWidth = (column: number) => Math.max(...drafts.map((d) => (d.column === column ? d.box.width : 0)));

  const links: DiagramLink[] = [];
  const boxes = drafts.map(({ band, column, box, links: ownLinks }) => {
    const x = left + sum(Array.from({ length: column }, (_, i) => getColumnWidth(i) + BOX_GAP));
    const y = bands[band]?.boxY ?? 0;
    const nextX = { up: x, down: x };
    for (const { segmentIndex, side, labels, width } of ownLinks) {
      const segmentY = bands[segmentIndex]?.endY ?? 0;
      links.push({
        node: box.name,
        segment: graph.rows[segmentIndex]?.segment ?? '',
        x: nextX[side] + INSET - 4,
        from: side === 'up' ? y : y + box.height,
        to: segmentY,
        labels,
        y: side === 'up' ? (bands[segmentIndex + 1]?.labelY ?? 0) : segmentY - LABEL_GAP - labels.length * LINE_HEIGHT,
      });
      nextX[side] += width;
    }
    return { ...box, x, y };
  });

  const toPolylines = (hops: readonly DiagramHop[] = []) => hops.map((hop) => getHopPoints(hop, { links, boxes }));
  const roundTrips = getRoundTripHops(lab);
  return {
    width: Math.max(left, ...boxes.map(({ x, width }) => x + width)) + MARGIN,
    height: (bands.at(-1)?.endY ?? 0) + MARGIN,
    segments: graph.rows.map(({ segment, subnets }, i) => ({
      name: segment,
      details: subnets,
      y: bands[i]?.endY ?? 0,
      from: left - 10,
      to: Math.max(left, ...links.flatMap((link) => (link.segment === segment ? link.x : []))) + 20,
    })),
    boxes,
    links,
    paths: graph.paths.map((path, i) => ({
      service: path.title.split('  ')[0] ?? '',
      ...translatePath(path, translate),
      requests: toPolylines(roundTrips[i]?.requests),
      replies: toPolylines(roundTrips[i]?.replies),
    })),
  };
}

/** A path gives both the name and the address of its service and servers. Where they are the same, one is enough. */
function translatePath({ title, request, reply }: GraphPath, translate: Translator): GraphPath {
  const [name = '', ...details] = title.split('  ');
  const address = translate(name);
  const repeatsAddress = address !== name && details[0]?.endsWith(` ${address.replace(/\/\w+$/, '')}`);
  return {
    title: (repeatsAddress ? details : [address, ...details]).join('  '),
    request: translate(request).replaceAll(/ (\S+)(?= \[?\1\]?:)/g, ''),
    reply: translate(reply),
  };
}

/** A hop from one node to the next across a segment. */
type DiagramHop = Readonly<Record<'from' | 'segment' | 'to', string>>;

/**
 * Returns the distinct hops to all real servers and back, for each service (per mode) and each SNAT rule, in the same
 * order as the paths of the lab graph.
 */
export function getRoundTripHops(lab: Lab): readonly Record<'requests' | 'replies', readonly DiagramHop[]>[] {
  return [
    ...lab.services.flatMap((service) => buildWalkthroughsByMode(lab, service, [])),
    ...(lab.blackBoxServices ?? []).map((service) => buildServiceWalkthroughs(lab, service)),
    ...lab.snat.map((rule) => [buildSnatWalkthrough(lab, rule)]),
  ].map((walkthroughs) => {
    const legs = walkthroughs.flatMap((walkthrough) => walkthrough.legs);
    return { requests: collectHops(lab, legs, 'request'), replies: collectHops(lab, legs, 'reply') };
  });
}

function collectHops(lab: Lab, legs: readonly PathLeg[], direction: PathLeg['direction']): readonly DiagramHop[] {
  const hops = legs
    .flatMap((leg) => (leg.direction === direction ? leg.hops : []))
    .flatMap((hop) => toDiagramHops(lab, hop));
  return uniqueBy(hops, JSON.stringify);
}

/** Splits a hop in two if a bridge carries the frame to another segment. */
function toDiagramHops(lab: Lab, { from, to, segment, bridged }: Hop): readonly DiagramHop[] {
  const [bridge] = bridged;
  const node = getNode(lab, to.node);
  const link = getLinks(node).find((l) => l.name === to.link);
  const targetSegment = link ? getLinkSegment(node, link) : segment;
  if (bridge === undefined || targetSegment === segment) return [{ from: from.node, segment, to: to.node }];
  return [
    { from: from.node, segment, to: bridge },
    { from: bridge, segment: targetSegment, to: to.node },
  ];
}

/** Returns the polyline of a hop: from the source node, along the segment, to the target node. */
export function getHopPoints(hop: DiagramHop, { links, boxes }: Pick<Diagram, 'links' | 'boxes'>): Polyline {
  const [source, target] = [hop.from, hop.to].map((node) =>
    links.find((l) => l.node === node && l.segment === hop.segment),
  );
  if (!source || !target) return [];
  const getCentreY = (link: DiagramLink) => {
    const box = boxes.find(({ name }) => name === link.node);
    return box ? box.y + box.height / 2 : link.from;
  };
  return [
    [source.x, getCentreY(source)],
    [source.x, source.to],
    [target.x, target.to],
    [target.x, getCentreY(target)],
  ];
}

function toLabel(text: string): DiagramLabel {
  if (text.startsWith('VIP ')) return { text, kind: 'vip' };
  if (text.startsWith('LIP ')) return { text, kind: 'lip' };
  return { text, kind: /^[\d:]|^[0-9a-f]+:/.test(text) ? 'address' : 'device' };
}

/** Wraps text at spaces. A VIP stays with its device, so that both can be hidden or counted. */
function wrapText(text: string): readonly string[] {
  if (text.startsWith('VIP ')) return [text];
  const lines: string[] = [];
  for (const word of text.split(' ')) {
    const last = lines.at(-1);
    if (last !== undefined && last.length + word.length < MAX_LINE_LENGTH && word !== 'VIP' && word !== 'LIP')
      lines[lines.length - 1] = `${last} ${word}`;
    else lines.push(word);
  }
  return lines.map((line) => line.replace(/,$/, ''));
}
