import { createXmlElement, serializeXml, type XmlElement } from '../../core/text/xml.ts';
import { sum } from '../../core/util/lists.ts';
import type { Graph } from './graph.ts';

/** Sizes in pixels. */
const CHAR_WIDTH = 7.3;
const LINE_HEIGHT = 17;
const MARGIN = 24;
const BOX_HEIGHT = 46;

const COLOURS: Readonly<Record<string, string>> = {
  client: '#e8f1fb',
  director: '#fdeccf',
  realserver: '#e3f4e1',
  switch: '#eee9f8',
  host: '#f0f0f0',
};

const INK = '#2d3a47';
const BOLD = { 'font-weight': 'bold' };
const GREY = { fill: '#5b6b7b' };

function drawText(x: number, y: number, text: string, style: XmlElement['attributes'] = {}): XmlElement {
  return createXmlElement('text', { x, y, ...style }, text);
}

function drawLine(x1: number, y1: number, x2: number, y2: number, stroke: string, width: number): XmlElement {
  return createXmlElement('line', { x1, y1, x2, y2, stroke, 'stroke-width': width });
}

function measureText(lines: readonly string[]): number {
  return Math.max(...lines.map(({ length }) => length)) * CHAR_WIDTH;
}

/** Renders the topology as SVG, with nodes at the top and segments as horizontal lines. */
export function renderGraphSvg(graph: Graph): string {
  const { columns, rows } = graph;
  const left = MARGIN + measureText(rows.flatMap((r) => [r.segment, ...r.subnets])) + 16;
  const widths = columns.map((c, i) => measureText([c.name, c.kind, ...rows.flatMap((r) => r.cells[i] ?? [])]) + 30);
  const xs = widths.map((_, i) => left + sum(widths.slice(0, i)));
  const footerLines = [
    ...columns.flatMap((c) => c.notes.map((n) => `${c.name}: ${n}`)),
    ...graph.paths.flatMap((p) => [p.title, `    request  ${p.request}`, `    reply    ${p.reply}`]),
  ];
  const diagramWidth = sum([left, ...widths]);
  const width = Math.max(diagramWidth, measureText([graph.title, ...footerLines]) + 2 * MARGIN) + MARGIN;
  const parts = [drawText(MARGIN, MARGIN + 6, graph.title, BOLD)];
  const top = MARGIN + 24;
  let y = top + BOX_HEIGHT + 28;
  const segmentLines: XmlElement[] = [];
  const dots: XmlElement[] = [];
  const bottoms = columns.map(() => top + BOX_HEIGHT);
  for (const row of rows) {
    segmentLines.push(drawLine(MARGIN, y, diagramWidth, y, GREY.fill, 3));
    parts.push(drawText(MARGIN, y - 6, row.segment, BOLD));
    parts.push(...row.subnets.map((s, k) => drawText(MARGIN, y + LINE_HEIGHT * (k + 1), s, GREY)));
    row.cells.forEach((labels, i) => {
      const x = (xs[i] ?? 0) + 14;
      if (!labels) return;
      bottoms[i] = y;
      dots.push(createXmlElement('circle', { cx: x, cy: y, r: 5, fill: INK }));
      parts.push(...labels.map((t, k) => drawText(x + 9, y + LINE_HEIGHT * (k + 1), t)));
    });
    y += LINE_HEIGHT * Math.max(1, row.subnets.length, ...row.cells.map((e) => e?.length ?? 0)) + 34;
  }
  const nodeShapes = columns.flatMap((c, i) => {
    const left = xs[i] ?? 0;
    const x = left + 14;
    const box = { x: left, y: top, width: (widths[i] ?? 0) - 14, height: BOX_HEIGHT, rx: 6 };
    return [
      drawLine(x, top + BOX_HEIGHT, x, bottoms[i] ?? top, INK, 1.5),
      createXmlElement('rect', { ...box, fill: COLOURS[c.kind] ?? '#fff', stroke: INK }),
      drawText(left + 10, top + 19, c.name, BOLD),
      drawText(left + 10, top + 37, c.kind, GREY),
    ];
  });
  parts.push(...footerLines.map((t, k) => drawText(MARGIN, y + LINE_HEIGHT * k, t, { 'xml:space': 'preserve' })));
  const attributes = {
    xmlns: 'http://www.w3.org/2000/svg',
    width: Math.ceil(width),
    height: Math.ceil(y + LINE_HEIGHT * footerLines.length + MARGIN),
    'font-family': 'DejaVu Sans Mono, Menlo, Consolas, monospace',
    'font-size': 12,
  };
  const background = createXmlElement('rect', { width: '100%', height: '100%', fill: '#ffffff' });
  const layers = [background, ...segmentLines, ...nodeShapes, ...dots, ...parts];
  return serializeXml(createXmlElement('svg', attributes, layers));
}
