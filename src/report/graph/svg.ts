import { createXmlElement, serializeXml, type XmlElement } from '../../core/text/xml.ts';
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

const BOLD = { 'font-weight': 'bold' };
const GREY = { fill: '#5b6b7b' };

function textElement(
  x: number,
  y: number,
  value: string,
  extraAttributes: Readonly<Record<string, string>> = {},
): XmlElement {
  return createXmlElement('text', { x, y, ...extraAttributes }, value);
}

/** Renders the topology as SVG, with nodes at the top and segments as horizontal lines. */
export function renderGraphSvg(graph: Graph): string {
  const { columns, rows } = graph;
  const left =
    MARGIN + Math.max(...rows.flatMap((r) => [r.segment, ...r.subnets].map((t) => t.length))) * CHAR_WIDTH + 16;
  const widths = columns.map(
    (c, i) =>
      Math.max(c.name.length, c.kind.length, ...rows.flatMap((r) => (r.cells[i] ?? []).map((t) => t.length))) *
        CHAR_WIDTH +
      30,
  );
  const xs = widths.map((_, i) => left + widths.slice(0, i).reduce((sum, w) => sum + w, 0));
  const footerLines = [
    ...columns.flatMap((c) => c.notes.map((n) => `${c.name}: ${n}`)),
    ...graph.paths.flatMap((p) => [p.title, `    request  ${p.request}`, `    reply    ${p.reply}`]),
  ];
  const diagramWidth = widths.reduce((sum, w) => sum + w, left);
  const width =
    Math.max(diagramWidth, ...[graph.title, ...footerLines].map((t) => t.length * CHAR_WIDTH + 2 * MARGIN)) + MARGIN;
  const parts = [textElement(MARGIN, MARGIN + 6, graph.title, BOLD)];
  const top = MARGIN + 24;
  let y = top + BOX_HEIGHT + 28;
  const segmentLines: XmlElement[] = [];
  const dots: XmlElement[] = [];
  const bottoms = columns.map(() => top + BOX_HEIGHT);
  for (const row of rows) {
    segmentLines.push(
      createXmlElement('line', { x1: MARGIN, y1: y, x2: diagramWidth, y2: y, stroke: '#5b6b7b', 'stroke-width': 3 }),
    );
    parts.push(textElement(MARGIN, y - 6, row.segment, BOLD));
    parts.push(...row.subnets.map((s, k) => textElement(MARGIN, y + LINE_HEIGHT * (k + 1), s, GREY)));
    row.cells.forEach((labels, i) => {
      const x = (xs[i] ?? 0) + 14;
      if (!labels) return;
      bottoms[i] = y;
      dots.push(createXmlElement('circle', { cx: x, cy: y, r: 5, fill: '#2d3a47' }));
      parts.push(...labels.map((t, k) => textElement(x + 9, y + LINE_HEIGHT * (k + 1), t)));
    });
    y += LINE_HEIGHT * Math.max(1, row.subnets.length, ...row.cells.map((e) => e?.length ?? 0)) + 34;
  }
  const nodeShapes = columns.flatMap((c, i) => {
    const left = xs[i] ?? 0;
    const x = left + 14;
    const box = { x: left, y: top, width: (widths[i] ?? 0) - 14, height: BOX_HEIGHT, rx: 6 };
    return [
      createXmlElement('line', {
        x1: x,
        y1: top + BOX_HEIGHT,
        x2: x,
        y2: bottoms[i] ?? top,
        stroke: '#2d3a47',
        'stroke-width': 1.5,
      }),
      createXmlElement('rect', { ...box, fill: COLOURS[c.kind] ?? '#fff', stroke: '#2d3a47' }),
      textElement(left + 10, top + 19, c.name, BOLD),
      textElement(left + 10, top + 37, c.kind, GREY),
    ];
  });
  parts.push(...footerLines.map((t, k) => textElement(MARGIN, y + LINE_HEIGHT * k, t, { 'xml:space': 'preserve' })));
  const attributes = {
    xmlns: 'http://www.w3.org/2000/svg',
    width: Math.ceil(width),
    height: Math.ceil(y + LINE_HEIGHT * footerLines.length + MARGIN),
    'font-family': 'DejaVu Sans Mono, Menlo, Consolas, monospace',
    'font-size': 12,
  };
  const background = createXmlElement('rect', { width: '100%', height: '100%', fill: '#ffffff' });
  return serializeXml(
    createXmlElement('svg', attributes, [background, ...segmentLines, ...nodeShapes, ...dots, ...parts]),
  );
}
