import { flowsOf, signsOf } from '../../src/live/signs.ts';
import { TimelineView } from '../components/TimelineView.tsx';
import { Topology } from '../components/Topology.tsx';
import { Capture } from './Capture.tsx';
import { Editor } from './Editor.tsx';
import { Faults } from './Faults.tsx';
import type { LabViewState } from './known.ts';
import { Log } from './Log.tsx';
import { Nodes } from './Nodes.tsx';
import type { PageActions } from './page-props.ts';
import { Tables } from './Tables.tsx';
import { TestPanel } from './TestPanel.tsx';

export interface LiveLabProps {
  readonly lab: LabViewState;
  /** Whether the lab's file can be edited and started from this page. */
  readonly known: boolean;
  readonly page: PageActions;
}

/** The live view of a lab: topology, client traffic, service tables, faults, events, tests and the file editor. */
export function LiveLab({ lab, known, page }: LiveLabProps) {
  const { name, facts, state, strip, log, test, output, packets, file, checked } = lab;
  const { ask } = page;
  const runs = state?.up === 'running';
  const gone = state?.up === 'gone';
  return (
    <div class="lab">
      <div class="head-row">
        <h1 class="lab-name">{name}</h1>
        <span class="buttons">
          <span class={runs || gone || !state ? 'muted' : 'state-bad'}>
            {gone ? 'not running' : (state?.up ?? 'loading')}
          </span>
          {known && (
            <button
              type="button"
              class="button"
              disabled={file !== undefined}
              onClick={() => ask({ type: 'edit', lab: name })}
            >
              Edit file
            </button>
          )}
          {known && gone && !file && (
            <button type="button" class="button" onClick={() => ask({ type: 'up', lab: name })}>
              Start
            </button>
          )}
          {state && !gone && (
            <button type="button" class="button" onClick={() => ask({ type: 'down', lab: name })}>
              Take down
            </button>
          )}
        </span>
      </div>
      {facts && <p class="muted">{facts.source}</p>}
      {state?.trouble !== undefined && <p class="notice">{state.trouble}</p>}
      {file && (
        <Editor key={file.path} lab={name} file={file} checked={checked} idle={gone} ask={ask} close={page.closeFile} />
      )}
      {!gone && facts && state && (
        <>
          <section aria-labelledby="strip-title">
            <h2 id="strip-title">
              Clients <span class="muted">{state.probe}</span>
            </h2>
            {strip && runs && strip.probes.length + strip.lanes.length > 0 && (
              <TimelineView timeline={strip} name={name} />
            )}
          </section>
          <Topology picture={facts.picture} name={name} signs={signsOf(state)} flows={flowsOf(state.tables)} />
          <Faults lab={name} faults={facts.faults} active={state.active} ask={ask} />
          <Nodes lab={name} nodes={state.nodes} active={state.active} output={output} page={page} />
          <Tables lab={name} tables={state.tables} ask={ask} />
        </>
      )}
      <TestPanel lab={name} test={test} can={runs} page={page} />
      <Capture lab={name} segments={facts?.segments ?? []} packets={packets} can={runs} page={page} />
      <Log log={log} />
    </div>
  );
}
