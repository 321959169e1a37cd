import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { EXIT } from '../failure.ts';
import { HOME } from '../home.ts';
import { loadLab } from '../library/load-lab.ts';
import { UiHub } from '../live/hub.ts';
import { LabFiles } from '../live/lab-files.ts';
import { servePage } from '../live/server.ts';
import { isTerminal, print } from '../output/print.ts';
import { openSecretUrl } from './browser.ts';
import { withSession } from './session.ts';

export interface UiOptions {
  readonly port?: number;
  readonly open: boolean;
  readonly probe: boolean;
}

/** `lab ui`: serves the live UI until interrupted. */
export async function ui(labs: readonly string[], { port, open, probe }: UiOptions): Promise<number> {
  const files = new LabFiles(labs);
  return withSession({ quiet: true }, async ({ engine, signal }) => {
    const hub = new UiHub({ engine, signal, probe, files, load: loadLab });
    try {
      const served = await servePage(hub, readFileSync(join(HOME, 'dist', 'live.html'), 'utf8'), port ?? 0);
      print(served.address);
      if (open && isTerminal('stdout')) await openSecretUrl(served.address);
      await new Promise<void>((ended) => signal.addEventListener('abort', () => ended(), { once: true }));
      await served.close();
    } finally {
      await hub.close();
    }
    return EXIT.ok;
  });
}
