import { Failure } from '../../../core/errors/failure.ts';
import { didYouMean } from '../../../core/text/suggest.ts';
import { takeDown } from '../../../deploy/lifecycle.ts';
import { listDeployments } from '../../../deploy/observe.ts';
import { withSession } from '../session.ts';

/** `lab down`: removes running labs by name. It is not an error if a lab is not running. */
export async function runDown(names: readonly string[], options: { all?: boolean }): Promise<number> {
  if (names.length === 0 && !options.all) throw new Failure('no-lab-specified', { command: 'down' });
  await withSession({}, async ({ engine, emit }) => {
    const running = (await listDeployments(engine)).map((r) => r.name);
    const targets = options.all ? running : names;
    await Promise.all(
      targets.map(async (name) => {
        const removed = await takeDown(engine, name, emit);
        if (removed === 0) emit({ type: 'note', text: `${name} is not running${didYouMean(name, running)}` });
      }),
    );
    if (targets.length === 0) emit({ type: 'note', text: 'no lab is running' });
  });
  return 0;
}
