import { didYouMean } from '../../../core/text/suggest.ts';
import { takeDown } from '../../../deploy/lifecycle.ts';
import { requireSavedWork } from '../../../deploy/machines/unsaved.ts';
import { listDeployments } from '../../../deploy/observe.ts';
import { commonFlags, defineCommand, flag, positional } from '../define-command.ts';
import { readLabName } from '../select.ts';
import { withSession } from '../session.ts';

/** `lab down`: removes running labs by name. It is not an error if a lab is not running. */
export const downCommand = defineCommand({
  arguments: {
    labs: positional('[labs...]', 'Names or folders of running labs (default: that of ./lab.yaml)', 'running lab'),
  },
  flags: { all: flag('--all', 'Remove all labs on this engine'), force: commonFlags.force() },
  examples: ['lab down fnat-keepalived', 'lab down --all'],
  async run({ labs }, options) {
    const names = labs.length > 0 || options.all ? labs : [readLabName()];
    await withSession({}, async ({ engine, emit, note }) => {
      // The search for unsaved work can take longer than the removal.
      const startedAtMs = performance.now();
      const emitTotalTime: typeof emit = (event) =>
        emit(event.type === 'lab' ? { ...event, ms: performance.now() - startedAtMs } : event);
      const deployments = await listDeployments(engine);
      const running = deployments.map((r) => r.name);
      const targets = options.all ? running : names;
      for (const deployment of options.force ? [] : deployments)
        if (targets.includes(deployment.name)) await requireSavedWork(engine, deployment);
      await Promise.all(
        targets.map(async (name) => {
          const removed = await takeDown(engine, name, emitTotalTime);
          if (removed === 0) note(`${name} is not running${didYouMean(name, running)}`);
        }),
      );
      if (targets.length === 0) note('no lab is running');
    });
  },
});
