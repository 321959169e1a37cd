import type { FrameViewModel } from '../../src/report/page/data.ts';
import { Scroll } from './Scroll.tsx';
import { VerdictMark } from './VerdictMark.tsx';

export interface FramesProps {
  readonly frames: readonly FrameViewModel[];
  /** Name of the check that the frames belong to. */
  readonly name: string;
}

/** A packet table that highlights unexpected frames. */
export function Frames({ frames, name }: FramesProps) {
  if (frames.length === 0) return null;
  const unexpectedCount = frames.filter((frame) => frame.isUnexpected).length;
  const hasTunnels = frames.some((frame) => frame.outer);
  const hasClients = frames.some((frame) => frame.client);
  return (
    <div class="frames">
      <Scroll label={`Frames of ${name}`}>
        <table>
          <caption>
            {frames.length === 1 ? 'The frame used as evidence' : `${frames.length} of the frames used as evidence`}
            {unexpectedCount > 0 && <strong class="text-failed">, {unexpectedCount} unexpected</strong>}
          </caption>
          <thead>
            <tr>
              {unexpectedCount > 0 && (
                <th scope="col">
                  <span class="visually-hidden">Verdict</span>
                </th>
              )}
              <th scope="col">Frame from → to</th>
              {hasTunnels && <th scope="col">Tunnel</th>}
              <th scope="col">Source → destination</th>
              <th scope="col">Info</th>
              {hasClients && <th scope="col">Client address</th>}
              <th scope="col">Segment</th>
              <th scope="col" class="number">
                Time
              </th>
            </tr>
          </thead>
          <tbody>
            {frames.map((frame) => (
              <tr class={frame.isUnexpected ? 'unexpected' : undefined}>
                {unexpectedCount > 0 && (
                  <td>
                    <VerdictMark verdict={frame.isUnexpected ? 'failed' : 'passed'} label={false} />
                    <span class="visually-hidden">{frame.isUnexpected ? 'unexpected' : 'as expected'}</span>
                  </td>
                )}
                <td>
                  {frame.from} → {frame.to}
                  <span class="macs">
                    {frame.fromMac} → {frame.toMac}
                  </span>
                </td>
                {hasTunnels && <td>{frame.outer ?? '–'}</td>}
                <td>
                  {frame.src}
                  {frame.dst !== '' && ` → ${frame.dst}`}
                </td>
                <td>
                  <strong>{frame.protocol}</strong> {frame.info}
                </td>
                {hasClients && <td>{frame.client ?? '–'}</td>}
                <td>{frame.segment}</td>
                <td class="number">+{frame.offsetMs.toFixed(1)} ms</td>
              </tr>
            ))}
          </tbody>
        </table>
      </Scroll>
    </div>
  );
}
