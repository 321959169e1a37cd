import type { Fault } from '../../core/model/fault.ts';
import {
  copyKeepalived,
  installKeepalived,
  type KeepalivedIdentity,
  readRunningKeepalived,
} from '../../deploy/upgrade.ts';
import type { Action } from './action.ts';
import { createInjectAction } from './faults.ts';

/** Returns the actions that replace the keepalived that the fault `stop` stops. */
export function createUpgradeActions(stop: Fault, build: string) {
  const { node } = stop;
  const identify = (age: 'old' | 'new'): Action<KeepalivedIdentity | undefined> => ({
    name: `identify the ${age} keepalived`,
    run: (testbed) => readRunningKeepalived(testbed, node),
  });
  const copy: Action<KeepalivedIdentity> = {
    name: 'copy keepalived',
    run: (testbed) => copyKeepalived(testbed, node, build, (text) => testbed.emit({ type: 'note', text })),
  };
  const install: Action = {
    name: 'install keepalived',
    run: (testbed) => {
      for (const action of [copy, createInjectAction(stop)]) testbed.recording.result<unknown>(action); // throws if it failed
      return installKeepalived(testbed, node);
    },
  };
  return { identifyOld: identify('old'), copy, install, identifyNew: identify('new') };
}
