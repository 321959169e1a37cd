import { buildNodeBadges, describeServiceTraffic, hideAbsentVips } from '../../src/app/live/badges.ts';
import { TimelineView } from '../components/TimelineView.tsx';
import { Topology } from '../components/Topology.tsx';
import { CapturePanel } from './Capture.tsx';
import { Editor } from './Editor.tsx';
import { Faults } from './Faults.tsx';
import { Log } from './Log.tsx';
import { Nodes } from './Nodes.tsx';
import type { PageActions } from './page-props.ts';
import type { LabViewState } from './state.ts';
import { Tables } from './Tables.tsx';
import { TestPanel } from './TestPanel.tsx';

export interface LiveLabProps {
  readonly lab: LabViewState;
  /** Whether the lab's file can be edited and started from this page. */
  readonly hasLabFile: boolean;
  readonly page: PageActions;
}

/** The live view of a lab: topology, client traffic, service tables, faults, events, tests and the file editor. */
export function LiveLab({ lab, hasLabFile, page }: LiveLabProps) {
  const { name, info, state, timeline, log, test, output, packets, file, validation } = lab;
  const { send } = page;
  const isRunning = state?.status === 'running';
  const isDown = state?.status === 'gone';
  return (
    <div class="lab">
      <div class="head-row">
        <h1 class="lab-name">{name}</h1>
        <span class="buttons">
          <span class={isRunning || isDown || !state ? 'muted' : 'state-bad'}>
            {isDown ? 'not running' : (state?.status ?? 'loading')}
          </span>
          {hasLabFile && (
            <button
              type="button"
              class="button"
              disabled={file !== undefined}
              onClick={() => send({ type: 'edit', lab: name })}
            >
              Edit file
            </button>
          )}
          {hasLabFile && isDown && !file && (
            <button type="button" class="button" onClick={() => send({ type: 'up', lab: name })}>
              Start
            </button>
          )}
          {state && !isDown && (
            <button type="button" class="button" onClick={() => send({ type: 'down', lab: name })}>
              Take down
            </button>
          )}
        </span>
      </div>
      {info && <p class="muted">{info.source}</p>}
      {state?.problem !== undefined && <p class="notice">{state.problem}</p>}
      {file && (
        <Editor
          key={file.path}
          lab={name}
          file={file}
          validation={validation}
          canStart={isDown}
          send={send}
          onClose={page.closeFile}
        />
      )}
      {!isDown && info && state && (
        <>
          <section aria-labelledby="strip-title">
            <h2 id="strip-title">
              Clients <span class="muted">{state.probeStatus}</span>
            </h2>
            {timeline && isRunning && timeline.probes.length + timeline.lanes.length > 0 && (
              <TimelineView timeline={timeline} name={name} />
            )}
          </section>
          <Topology
            diagram={hideAbsentVips(info, state)}
            name={name}
            badges={buildNodeBadges(state)}
            flows={describeServiceTraffic(state.tables)}
          />
          <Faults lab={name} faults={info.faults} active={state.activeChanges} send={send} />
          <Nodes lab={name} nodes={state.nodes} active={state.activeChanges} output={output} page={page} />
          <Tables lab={name} tables={state.tables} send={send} />
        </>
      )}
      <TestPanel lab={name} test={test} enabled={isRunning} page={page} />
      <CapturePanel lab={name} segments={info?.segments ?? []} packets={packets} enabled={isRunning} page={page} />
      <Log log={log} />
    </div>
  );
}
