import { render } from 'preact-render-to-string';
import type { PacketWalkthrough } from '../src/graph/packet-path.ts';
import { snatWalk, walksOf } from '../src/graph/walk.ts';
import type { Lab } from '../src/model/lab.ts';
import type { Diagram } from '../src/page/data.ts';
import { pictureOf } from '../src/page/picture.ts';
import { Topology } from '../web/components/Topology.tsx';
import { checkPage } from './page.ts';

interface PacketPathProps {
  readonly lab: Lab;
  /** If set, only the hops that this check verifies are explained. */
  readonly only?: string | undefined;
  /** Whether to explain each hop below the diagram. */
  readonly explained?: boolean;
}

/** Renders the topology diagram used in reports, followed by the hop descriptions of `lab explain`. */
export function way(props: PacketPathProps): string {
  return render(<Way {...props} />);
}

function Way({ lab, only, explained = true }: PacketPathProps) {
  const walks = [...lab.services.flatMap((s) => walksOf(lab, s)), ...lab.snat.map((rule) => snatWalk(lab, rule))];
  return (
    <div class="walked">
      <Drawing picture={pictureOf(lab)} name={lab.name} />
      {explained && walks.map((walk) => <Hops walk={walk} only={only} />)}
    </div>
  );
}

/** Embeds the diagram data so that client.tsx can hydrate it. */
function Drawing({ picture, name }: { picture: Diagram; name: string }) {
  return (
    <div class="drawing" data-name={name} data-picture={JSON.stringify(picture)}>
      <Topology picture={picture} name={name} chosen={picture.ways.length > 0 ? 0 : undefined} />
    </div>
  );
}

function Hops({ walk, only }: { walk: PacketWalkthrough; only: string | undefined }) {
  const legs = walk.legs.filter((leg) => only === undefined || leg.checks.some((p) => p.id === only));
  if (legs.length === 0) return null;
  return (
    <section class="hops">
      <h3>{walk.title}</h3>
      {walk.similarNodes.length > 0 && <p class="muted">The same applies to {walk.similarNodes.join(', ')}.</p>}
      <ol>
        {legs.map((leg) => (
          <li>
            <p>
              <strong>{leg.name}</strong> {leg.action}
            </p>
            {leg.hops.map(({ from, to, segment, packet, why }) => (
              <p class="hop">
                {from.node} → {to.node} on {segment}: <code>{`${packet.src} → ${packet.dst}`}</code>
                {packet.outer && (
                  <>
                    {' '}
                    in {packet.outer.kind} <code>{`${packet.outer.src} → ${packet.outer.dst}`}</code>
                  </>
                )}
                <span class="muted"> ({why})</span>
              </p>
            ))}
            {leg.checks.map(({ id, expected: promised }) => (
              <p class="proof">
                verified by <a href={`${checkPage(id)}.html`}>{id}</a>: {promised}
              </p>
            ))}
          </li>
        ))}
      </ol>
    </section>
  );
}
