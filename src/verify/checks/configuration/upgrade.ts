import type { Fault } from '../../../core/model/fault.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { getNode } from '../../../core/model/lookup.ts';
import { formatBuild } from '../../../nodes/images/custom-build.ts';
import { createUpgradeActions } from '../../actions/upgrade.ts';
import type { Recording } from '../../recording/recording.ts';
import type { Evaluation, Stage } from '../check.ts';
import { buildKeepalivedChecks } from './configuration.ts';

export const UPGRADE_CHECK_ID = 'upgrade.version';

/** Returns the stages of an upgrade: before keepalived is stopped, while it is stopped, and after it has started again. */
export function planUpgrade(lab: Lab, stop: Fault, build: string): Record<'copy' | 'install' | 'confirm', Stage> {
  const { node } = stop;
  const { identifyOld, copy, install, identifyNew } = createUpgradeActions(stop, build);
  const evaluate = (recording: Recording): Evaluation => {
    const target = recording.result(copy).value;
    recording.result(install); // throws if it failed
    const [before, after] = [identifyOld, identifyNew].map((action) => recording.result(action).value);
    if (!after) return { verdict: 'failed', actual: `keepalived ${target.version} is not running on ${node}` };
    if (after.digest !== target.digest)
      return { verdict: 'failed', actual: `${node} runs keepalived ${after.version}, which is not the installed one` };
    if (before?.digest === target.digest)
      return {
        verdict: 'failed',
        actual: `${node} already ran this keepalived (${target.version}), so nothing was upgraded`,
      };
    const actual = `from ${before?.version ?? 'none'} to ${after.version}`;
    return { verdict: 'passed', actual, value: actual };
  };
  const expected = `${node} changes to keepalived ${formatBuild(build)}, which keeps running`;
  return {
    copy: { waitingFor: 'the new keepalived', actions: [identifyOld, copy] },
    install: { actions: [install] },
    confirm: {
      actions: [identifyNew],
      checks: [
        { id: UPGRADE_CHECK_ID, subject: node, expected, evaluate },
        ...buildKeepalivedChecks([getNode(lab, node)], node),
      ],
    },
  };
}
