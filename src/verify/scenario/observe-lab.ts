import type { Lab } from '../../core/model/lab.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { type ObserveOptions, observeProxies } from '../proxies/observe.ts';
import { observeScripts } from '../scripts/observe.ts';

/** Completes a lab by running the user's proxies, and then the scripts, which may depend on them. */
export async function observeLab(engine: Engine, lab: Lab, options: ObserveOptions): Promise<Lab> {
  const observed = await observeProxies(engine, lab, options);
  return observed.proxyRejection ? observed : observeScripts(engine, observed, options);
}
