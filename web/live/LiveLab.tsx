import { useState } from 'preact/hooks';
import { buildNodeBadges, describeServiceTraffic, hideAbsentVips } from '../components/badges.ts';
import type { FaultTarget } from '../components/moment.ts';
import { ServiceTables } from '../components/ServiceTables.tsx';
import { Tabs } from '../components/Tabs.tsx';
import { TimelineView } from '../components/TimelineView.tsx';
import { Topology } from '../components/Topology.tsx';
import type { LiveConnection } from './connection.ts';
import { Faults } from './Faults.tsx';
import { Log } from './Log.tsx';
import type { LabViewState } from './state.ts';
import { TargetMenu } from './TargetMenu.tsx';
import { Weight } from './Weight.tsx';

const TABS = ['Tables', 'Node log'] as const;

export interface LiveLabProps {
  readonly lab: LabViewState;
  /** Whether the lab's file can be started from this page. */
  readonly hasLabFile: boolean;
  readonly send: LiveConnection['send'];
}

/** The live view of a lab: topology, client traffic, service tables, faults and events. */
export function LiveLab({ lab, hasLabFile, send }: LiveLabProps) {
  const { name, info, state, timeline, log, output } = lab;
  const [tab, setTab] = useState<(typeof TABS)[number]>('Tables');
  const [target, setTarget] = useState<FaultTarget>();
  const [cursorMs, setCursorMs] = useState(0);
  const isRunning = state?.status === 'running';
  const isDown = state?.status === 'gone';
  return (
    <div class="live-lab">
      <div class="head-row">
        <h1 class="lab-name">{name}</h1>
        <p class="muted lab-source">{info?.source}</p>
        <span class="muted">{state?.probeStatus}</span>
        <span class="buttons">
          <span class={isRunning || isDown || !state ? 'muted' : 'state-bad'}>
            {isDown ? 'not running' : (state?.status ?? 'loading')}
          </span>
          {hasLabFile && isDown && (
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
      {timeline && isRunning && <TimelineView timeline={timeline} cursorMs={cursorMs} onSelect={setCursorMs} />}
      <div class="columns">
        <div class="column">
          {!isDown && info && state && (
            <Topology
              diagram={hideAbsentVips(info, state)}
              name={name}
              badges={buildNodeBadges(state, true)}
              flows={describeServiceTraffic(state.tables)}
              faults={state.activeChanges}
              selected={target}
              onSelect={setTarget}
            />
          )}
          <Tabs label="Details" names={TABS} selected={tab} onSelect={setTab}>
            {tab === 'Tables' && (
              <ServiceTables
                tables={state?.tables ?? []}
                renderWeight={(director, service, { node, weight }) => (
                  <Weight
                    key={weight}
                    label={`Weight of ${node} in ${service} on ${director}`}
                    weight={String(weight)}
                    onChange={(newWeight) =>
                      send({ type: 'weight', lab: name, service, real: node, weight: newWeight })
                    }
                  />
                )}
              />
            )}
            {tab === 'Node log' && <NodeLog output={output} />}
          </Tabs>
        </div>
        <div class="column">
          {!isDown && info && state && (
            <>
              {target && (
                <TargetMenu
                  lab={name}
                  target={target}
                  faults={info.faults}
                  active={state.activeChanges}
                  send={send}
                  onLogs={() => {
                    send({ type: 'logs', lab: name, node: target.node });
                    setTab('Node log');
                  }}
                  onClose={() => setTarget(undefined)}
                />
              )}
              <Faults lab={name} faults={info.faults} active={state.activeChanges} send={send} />
            </>
          )}
          {/* Below the menu, so that a fault does not move the buttons under the pointer. */}
          {state?.problem !== undefined && <p class="notice">{state.problem}</p>}
          <Log log={log} />
        </div>
      </div>
    </div>
  );
}

function NodeLog({ output }: { output: LabViewState['output'] }) {
  if (!output) return <p class="muted">Select a node, then Logs.</p>;
  return (
    <figure aria-label={`Output of ${output.node}`}>
      <figcaption>
        Output of <strong>{output.node}</strong>
      </figcaption>
      <pre class="output">{output.text}</pre>
    </figure>
  );
}
