import { useState } from 'preact/hooks';
import type { Diagram, DiagramLabel, DiagramPath, NodeBadge } from '../../src/page/data.ts';
import { Scroll } from './Scroll.tsx';
import { px } from './scale.ts';

type Polyline = DiagramPath['requests'][number];

export interface TopologyProps {
  readonly picture: Diagram;
  readonly name: string;
  /** Status badges by node name. */
  readonly signs?: Readonly<Record<string, NodeBadge>>;
  /** Descriptions of current traffic by service name. */
  readonly flows?: Readonly<Record<string, readonly string[]>>;
  /** Index of the initially selected path. */
  readonly chosen?: number | undefined;
}

/** Draws a lab's segments, nodes and addresses, and highlights the packet path of the selected service. */
export function Topology({ picture, name, signs = {}, flows = {}, chosen }: TopologyProps) {
  const [hovered, setHovered] = useState<number>();
  const [pinned, setPinned] = useState(chosen);
  const shown = hovered ?? pinned;
  const way = shown === undefined ? undefined : picture.ways[shown];
  return (
    <div class="topology">
      <Scroll label={`Topology of ${name}`}>
        <svg
          viewBox={`0 0 ${Math.ceil(picture.width)} ${Math.ceil(picture.height)}`}
          width={Math.ceil(picture.width)}
          role="img"
          aria-label={wordsOf(picture, signs)}
        >
          {picture.wires.map((w) => (
            <g class="wire">
              <line x1={w.from} x2={w.to} y1={w.y} y2={w.y} />
              <text class="wire-name" x="20" y={w.y - 2}>
                {w.name}
              </text>
              {w.about.map((line, i) => (
                <text class="wire-about" x="20" y={w.y + 13 + i * 14}>
                  {line}
                </text>
              ))}
            </g>
          ))}
          {picture.stems.map((s) => (
            <g class="stem">
              <line x1={s.x} x2={s.x} y1={s.from} y2={s.to} />
              <circle cx={s.x} cy={s.to} r="4" />
              {s.labels.map((label, i) => (
                <Label label={label} x={s.x + 8} y={s.y + 12 + i * 16} />
              ))}
            </g>
          ))}
          {way?.requests.map((line) => (
            <path class="way way-request" d={pathOf(line, -3)} />
          ))}
          {way?.replies.map((line) => (
            <path class="way way-reply" d={pathOf(line, 3)} />
          ))}
          {picture.boxes.map((b) => (
            <g class={`box box-${b.kind}`}>
              <rect x={b.x} y={b.y} width={b.width} height={b.height} rx="7" />
              <text class="box-name" x={b.x + 14} y={b.y + 18}>
                {b.name}
              </text>
              {signs[b.name] && (
                <text
                  class={`box-sign sign-${signs[b.name]?.tone}`}
                  text-anchor="end"
                  x={b.x + b.width - 12}
                  y={b.y + 18}
                >
                  {signs[b.name]?.text}
                </text>
              )}
              <text class="box-kind" x={b.x + 14} y={b.y + 33}>
                {signs[b.name]?.more ?? b.kind}
              </text>
              {b.lines.map((label, i) => (
                <Label label={label} x={b.x + 14} y={b.y + 52 + i * 16} />
              ))}
            </g>
          ))}
        </svg>
      </Scroll>
      {picture.ways.length > 0 && (
        <ul class="ways" aria-label="Packet paths">
          {picture.ways.map((w, i) => (
            <li>
              <button
                type="button"
                aria-pressed={pinned === i}
                class={shown === i ? 'active' : undefined}
                onPointerEnter={() => setHovered(i)}
                onPointerLeave={() => setHovered(undefined)}
                onFocus={() => setHovered(i)}
                onBlur={() => setHovered(undefined)}
                onClick={() => setPinned(pinned === i ? undefined : i)}
              >
                <strong>{w.head}</strong>
                <span class="way-words way-words-request">{w.request}</span>
                <span class="way-words way-words-reply">{w.reply}</span>
                {flows[w.service]?.map((flow) => (
                  <span class="way-words way-words-now">{flow}</span>
                ))}
              </button>
            </li>
          ))}
        </ul>
      )}
    </div>
  );
}

function Label({ label, x, y }: { label: DiagramLabel; x: number; y: number }) {
  return (
    <text class={`label label-${label.kind}`} x={x} y={y}>
      {label.text}
    </text>
  );
}

/** The offset keeps request and reply paths from overlapping. */
function pathOf(line: Polyline, aside: number): string {
  return line.map(([x, y], i) => `${i === 0 ? 'M' : 'L'}${px(x + aside)} ${px(y + aside)}`).join('');
}

function wordsOf({ boxes, wires, stems }: Diagram, signs: Readonly<Record<string, NodeBadge>>): string {
  const on = (segment: string) => stems.filter((s) => s.segment === segment).map((s) => s.node);
  const verb = (sign: NodeBadge) => (sign.text.startsWith('weight') ? 'has' : 'is');
  return [
    `${boxes.length} nodes`,
    ...boxes.flatMap(({ name }) => {
      const sign = signs[name];
      return sign ? [`${name} ${verb(sign)} ${sign.text}`] : [];
    }),
    ...wires.map((w) => `segment ${w.name} ${w.about.join(', ')} connects ${[...new Set(on(w.name))].join(', ')}`),
  ].join('; ');
}
