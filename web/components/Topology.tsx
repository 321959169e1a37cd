import { useState } from 'preact/hooks';
import type { Diagram, DiagramLabel, PathLines } from '../../src/report/page/data.ts';
import type { NodeBadge } from './badges.ts';
import { formatCountWithNoun } from './format.ts';
import { type FaultTarget, isFaultOn } from './moment.ts';
import { Scroll } from './Scroll.tsx';
import { px } from './scale.ts';

type Polyline = PathLines['requests'][number];

/** Further packet paths are folded. */
const MAX_PATHS = 6;

export interface TopologyProps {
  readonly diagram: Diagram;
  readonly name: string;
  /** Status badges by node name. */
  readonly badges?: Readonly<Record<string, NodeBadge>>;
  /** Descriptions of current traffic by service name. */
  readonly flows?: Readonly<Record<string, readonly string[]>>;
  /** Active faults, which mark their nodes and links. */
  readonly faults?: readonly string[];
  /** Drawn unless the user points at a service. */
  readonly path?: PathLines | undefined;
  readonly selected?: FaultTarget | undefined;
  /** Makes nodes and links buttons. */
  readonly onSelect?: (target: FaultTarget) => void;
}

/** Draws a lab's segments, nodes and addresses, and highlights the packet path of the selected service. */
export function Topology(props: TopologyProps) {
  const { diagram, name, badges = {}, flows = {}, faults = [], path, selected, onSelect } = props;
  const [hovered, setHovered] = useState<number>();
  const [pinned, setPinned] = useState<number>();
  const [isUnfolded, setUnfolded] = useState(false);
  const paths = isUnfolded ? diagram.paths : diagram.paths.slice(0, MAX_PATHS);
  const activeIndex = hovered ?? pinned;
  const activePath = activeIndex === undefined ? path : diagram.paths[activeIndex];
  const markFaulty = (target: FaultTarget) => (faults.some((fault) => isFaultOn(fault, target)) ? ' faulty' : '');
  const renderButton = (target: FaultTarget, label: string, area: Record<'x' | 'y' | 'width' | 'height', number>) =>
    onSelect && (
      // biome-ignore lint/a11y/useSemanticElements: SVG has no button element
      <rect
        {...area}
        class="target"
        rx="7"
        role="button"
        tabindex={0}
        aria-label={label}
        aria-expanded={selected?.node === target.node && selected.segment === target.segment}
        onClick={() => onSelect(target)}
        onKeyDown={(event) => {
          if (event.key !== 'Enter' && event.key !== ' ') return;
          event.preventDefault();
          onSelect(target);
        }}
      />
    );
  return (
    <div class="topology">
      <Scroll label={`Topology of ${name}`}>
        <svg
          viewBox={`0 0 ${Math.ceil(diagram.width)} ${Math.ceil(diagram.height)}`}
          width={Math.ceil(diagram.width)}
          role={onSelect ? 'group' : 'img'}
          aria-label={describeTopology(diagram, badges)}
        >
          {diagram.segments.map((segment) => (
            <g class="segment">
              <line x1={segment.from} x2={segment.to} y1={segment.y} y2={segment.y} />
              <text class="segment-name" x="20" y={segment.y - 2}>
                {segment.name}
              </text>
              {segment.details.map((line, i) => (
                <text class="segment-details" x="20" y={segment.y + 13 + i * 14}>
                  {line}
                </text>
              ))}
            </g>
          ))}
          {diagram.links.map((link) => (
            <g class={`link${markFaulty(link)}`}>
              <line x1={link.x} x2={link.x} y1={link.from} y2={link.to} />
              <circle cx={link.x} cy={link.to} r="4" />
              {link.labels.map((label, i) => (
                <Label label={label} x={link.x + 8} y={link.y + 12 + i * 16} />
              ))}
            </g>
          ))}
          {activePath?.requests.map((line) => (
            <path class="path path-request" d={toSvgPath(line, -3)} />
          ))}
          {activePath?.replies.map((line) => (
            <path class="path path-reply" d={toSvgPath(line, 3)} />
          ))}
          {diagram.boxes.map((box) => (
            <g class={`box box-${box.kind}${markFaulty({ node: box.name })}`}>
              <rect x={box.x} y={box.y} width={box.width} height={box.height} rx="7" />
              <text class="box-name" x={box.x + 14} y={box.y + 18}>
                {box.label ?? box.name}
              </text>
              {badges[box.name] && (
                <text
                  class={`box-badge badge-${badges[box.name]?.tone}`}
                  text-anchor="end"
                  x={box.x + box.width - 12}
                  y={box.y + 18}
                >
                  {badges[box.name]?.text}
                </text>
              )}
              <text class="box-kind" x={box.x + 14} y={box.y + 33}>
                {badges[box.name]?.detail ?? describeKind(box)}
              </text>
              {box.lines.map((label, i) => (
                <Label label={label} x={box.x + 14} y={box.y + 52 + i * 16} />
              ))}
            </g>
          ))}
          {diagram.boxes.map(({ name: node, x, y, width, height }) =>
            renderButton({ node }, `Node ${node}`, { x, y, width, height }),
          )}
          {diagram.links.map(({ node, segment, x, from, to }) => {
            const area = { x: x - 9, y: Math.min(from, to), width: 18, height: Math.abs(to - from) };
            return renderButton({ node, segment }, `Link of ${node} to ${segment}`, area);
          })}
        </svg>
      </Scroll>
      {diagram.paths.length > 0 && (
        <ul class="paths" aria-label="Packet paths">
          {paths.map((path, i) => (
            <li>
              <button
                type="button"
                aria-pressed={pinned === i}
                class={activeIndex === i ? 'active' : undefined}
                onPointerEnter={() => setHovered(i)}
                onPointerLeave={() => setHovered(undefined)}
                onFocus={() => setHovered(i)}
                onBlur={() => setHovered(undefined)}
                onClick={() => setPinned(pinned === i ? undefined : i)}
              >
                <strong>{path.title}</strong>
                <span class="path-text path-text-request">{path.request}</span>
                <span class="path-text path-text-reply">{path.reply}</span>
                {flows[path.service]?.map((flow) => (
                  <span class="path-text path-text-traffic">{flow}</span>
                ))}
              </button>
            </li>
          ))}
        </ul>
      )}
      {paths.length < diagram.paths.length && (
        <button type="button" class="link-button" onClick={() => setUnfolded(true)}>
          Show {formatCountWithNoun(diagram.paths.length - paths.length, 'more path')}
        </button>
      )}
    </div>
  );
}

/** Commands and log files need the name that lvslab has invented, so the diagram says which node has it. */
function describeKind({ name, label, kind }: Diagram['boxes'][number]): string {
  return label === undefined ? kind : `stand-in ${name}`;
}

function Label({ label, x, y }: { label: DiagramLabel; x: number; y: number }) {
  return (
    <text class={`label label-${label.kind}`} x={x} y={y}>
      {label.text}
    </text>
  );
}

/** The offset keeps request and reply paths from overlapping. */
function toSvgPath(line: Polyline, offset: number): string {
  return line.map(([x, y], i) => `${i === 0 ? 'M' : 'L'}${px(x + offset)} ${px(y + offset)}`).join('');
}

function describeTopology({ boxes, segments, links }: Diagram, badges: Readonly<Record<string, NodeBadge>>): string {
  const getAttachedNodes = (segment: string) => links.filter((s) => s.segment === segment).map((s) => s.node);
  const chooseVerb = (badge: NodeBadge) => (badge.text.startsWith('weight') ? 'has' : 'is');
  return [
    `${boxes.length} nodes`,
    ...boxes.flatMap(({ name }) => {
      const badge = badges[name];
      return badge ? [`${name} ${chooseVerb(badge)} ${badge.text}`] : [];
    }),
    ...segments.map(
      (w) => `segment ${w.name} ${w.details.join(', ')} connects ${[...new Set(getAttachedNodes(w.name))].join(', ')}`,
    ),
  ].join('; ');
}
