import { useState } from 'preact/hooks';
import { Frames } from '../components/Frames.tsx';
import type { PageActions } from './page-props.ts';
import type { LabViewState } from './state.ts';

export interface CaptureProps {
  readonly lab: string;
  readonly segments: readonly string[];
  readonly packets: LabViewState['packets'];
  /** Whether a capture can be started. */
  readonly enabled: boolean;
  readonly page: PageActions;
}

/** Shows a segment's packets as they arrive, newest last. */
export function CapturePanel({ lab, segments, packets, enabled, page }: CaptureProps) {
  const { send, download } = page;
  const [segment, setSegment] = useState<string>();
  const [filter, setFilter] = useState('');
  const selectedSegment = segment ?? segments[0] ?? '';
  return (
    <section aria-labelledby="capture-title">
      <div class="head-row">
        <h2 id="capture-title">Packets</h2>
        <form
          class="buttons"
          onSubmit={(event) => {
            event.preventDefault();
            send({ type: 'capture', lab, segment: selectedSegment, filter });
          }}
        >
          <select
            aria-label="Segment"
            value={selectedSegment}
            onChange={(event) => setSegment(event.currentTarget.value)}
          >
            {segments.map((name) => (
              <option key={name} value={name}>
                {name}
              </option>
            ))}
          </select>
          <input
            aria-label="Packet filter"
            placeholder="tcp port 80"
            value={filter}
            onInput={(event) => setFilter(event.currentTarget.value)}
          />
          <button type="submit" class="button" disabled={!enabled || selectedSegment === ''}>
            Capture
          </button>
          <button
            type="button"
            class="button"
            disabled={packets?.isRunning !== true}
            onClick={() => send({ type: 'stop-capture', lab })}
          >
            Stop capture
          </button>
          {packets && (
            <button type="button" class="button" onClick={() => download(packets.file, `${lab}.pcap`)}>
              Download
            </button>
          )}
        </form>
      </div>
      {packets && (
        <div class="packets">
          <Frames
            frames={packets.frames}
            name={lab}
            caption={`Last ${packets.frames.length} packets on ${packets.frames[0]?.segment}`}
          />
        </div>
      )}
    </section>
  );
}
