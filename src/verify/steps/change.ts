import { type ChangeStep, SNAPSHOT_FILE } from '../../core/model/change.ts';
import type { Lab } from '../../core/model/lab.ts';
import { toPrintableJson } from '../../core/text/escape.ts';
import type { Action } from '../actions/action.ts';
import {
  chooseMasterAction,
  createCompareAction,
  createFailoverActions,
  createInstallAction,
  endTrafficAction,
  readOwnersAction,
  startTrafficAction,
} from '../actions/rollout.ts';
import { closeWindow } from '../actions/settle.ts';
import { takeSnapshot } from '../actions/snapshot.ts';
import {
  buildFreshStartCheck,
  buildLossCheck,
  buildMixedFailoverCheck,
  buildOwnerCheck,
  buildReloadCheck,
} from '../checks/availability/rollout.ts';
import type { Stage } from '../checks/check.ts';
import type { StepHandler } from './step-handler.ts';

/** `mcast_solicit` times `retrans_time_ms` in arp(7), rounded up. */
const ARP_TIMEOUT_MS = 3200;

const snapshotAction: Action = {
  name: 'take a snapshot',
  async run(testbed) {
    const { lab, evidence } = testbed;
    const snapshot = await takeSnapshot(testbed, lab, lab.change?.affected);
    evidence.write(SNAPSHOT_FILE, toPrintableJson(snapshot, 2));
    // The next step would be blamed for the ICMP error that a request to a missing VIP causes.
    if (Object.values(snapshot.responses).some(({ status }) => status === 0)) await testbed.sleep(ARP_TIMEOUT_MS);
    await closeWindow(testbed, true);
  },
};

function planStage(lab: Lab, step: ChangeStep): readonly Stage[] {
  switch (step.stage) {
    case 'snapshot':
      return [{ waitingFor: 'responses and settings', pausesProbes: true, actions: [snapshotAction] }];
    case 'install': {
      const { version, node } = step;
      const install = createInstallAction(version, node);
      return [
        { actions: step === lab.scenario[0] ? [chooseMasterAction] : [] },
        {
          waitingFor: `the effects on ${node}`,
          actions: [startTrafficAction, install, endTrafficAction, readOwnersAction],
          checks: [buildReloadCheck(node, install), buildLossCheck(node, install, version), buildOwnerCheck(lab, node)],
        },
      ];
    }
    case 'failover': {
      const { kill, waitForTakeover, restore } = createFailoverActions(lab, step.node);
      // The sync daemon sends new connections within 2 s.
      const sync: Action = { name: 'wait for the sync daemon', run: (t) => t.sleep(lab.services[0] ? 3000 : 0) };
      return [
        {
          waitingFor: 'the takeover',
          actions: [startTrafficAction, sync, kill, waitForTakeover, endTrafficAction],
          checks: [buildMixedFailoverCheck(step.node, kill)],
        },
        { waitingFor: `${step.node} to return`, actions: [...restore, chooseMasterAction] },
      ];
    }
    case 'compare': {
      const compare = createCompareAction(step.version);
      const checks = [
        buildFreshStartCheck(step.version),
        buildLossCheck(`${step.version} version`, compare, step.version),
      ];
      return [{ waitingFor: 'responses and settings', actions: [compare, endTrafficAction], checks }];
    }
  }
}

function describeStage(step: ChangeStep): string {
  switch (step.stage) {
    case 'snapshot':
      return 'the lab starts';
    case 'install':
      return `${step.version === 'new' ? 'update' : 'roll back'} ${step.method}`;
    case 'failover':
      return `kill ${step.node} while it has the old version`;
    case 'compare':
      return `compare with a fresh start of the ${step.version} version`;
  }
}

/** The steps that `lab test --since` adds. */
export const changeStepHandler: StepHandler<ChangeStep> = { title: (_, step) => describeStage(step), plan: planStage };
