import { render } from 'preact-render-to-string';
import type { Lab } from '../src/core/model/lab.ts';
import type { PacketWalkthrough } from '../src/nodes/paths/packet-path.ts';
import { buildServiceWalkthroughs, buildSnatWalkthrough } from '../src/report/graph/walkthrough.ts';
import type { Diagram } from '../src/report/page/data.ts';
import { buildDiagram } from '../src/report/page/diagram.ts';
import { Topology } from '../web/components/Topology.tsx';
import { getCheckPageName } from './page.ts';

interface PacketPathProps {
  readonly lab: Lab;
  /** If set, only the hops that this check verifies are explained. */
  readonly checkId?: string | undefined;
  /** Whether to explain each hop below the diagram. */
  readonly showHops?: boolean;
}

/** Renders the topology diagram used in reports, followed by the hop descriptions of `lab explain`. */
export function renderPacketPath(props: PacketPathProps): string {
  return render(<PacketPathView {...props} />);
}

function PacketPathView({ lab, checkId, showHops = true }: PacketPathProps) {
  const traces = [
    ...lab.services.flatMap((s) => buildServiceWalkthroughs(lab, s)),
    ...lab.snat.map((rule) => buildSnatWalkthrough(lab, rule)),
  ];
  return (
    <div class="walkthrough">
      <TopologyDiagram diagram={buildDiagram(lab)} name={lab.name} />
      {showHops && traces.map((trace) => <Hops trace={trace} checkId={checkId} />)}
    </div>
  );
}

/** Embeds the diagram data so that client.tsx can hydrate it. */
function TopologyDiagram({ diagram, name }: { diagram: Diagram; name: string }) {
  return (
    <div class="drawing" data-name={name} data-picture={JSON.stringify(diagram)}>
      <Topology diagram={diagram} name={name} initialPath={diagram.paths.length > 0 ? 0 : undefined} />
    </div>
  );
}

function Hops({ trace, checkId }: { trace: PacketWalkthrough; checkId: string | undefined }) {
  const legs = trace.legs.filter((leg) => checkId === undefined || leg.checks.some((p) => p.id === checkId));
  if (legs.length === 0) return null;
  return (
    <section class="hops">
      <h3>{trace.title}</h3>
      {trace.similarNodes.length > 0 && <p class="muted">The same applies to {trace.similarNodes.join(', ')}.</p>}
      <ol>
        {legs.map((leg) => (
          <li>
            <p>
              <strong>{leg.name}</strong> {leg.action}
            </p>
            {leg.hops.map(({ from, to, segment, packet, reason }) => (
              <p class="hop">
                {from.node} → {to.node} on {segment}: <code>{`${packet.src} → ${packet.dst}`}</code>
                {packet.outer && (
                  <>
                    {' '}
                    in {packet.outer.kind} <code>{`${packet.outer.src} → ${packet.outer.dst}`}</code>
                  </>
                )}
                <span class="muted"> ({reason})</span>
              </p>
            ))}
            {leg.checks.map(({ id, expected }) => (
              <p class="proof">
                verified by <a href={`${getCheckPageName(id)}.html`}>{id}</a>: {expected}
              </p>
            ))}
          </li>
        ))}
      </ol>
    </section>
  );
}
