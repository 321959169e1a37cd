import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { EXIT_CODES } from '../../../core/errors/failure.ts';
import { PACKAGE_ROOT } from '../../../core/util/package-root.ts';
import { isTerminal, print } from '../../../report/terminal/print.ts';
import { loadLab } from '../../library/load-lab.ts';
import { UiHub } from '../../live/hub.ts';
import { LabFiles } from '../../live/lab-files.ts';
import { startUiServer } from '../../live/server.ts';
import { openSecretUrl } from '../browser.ts';
import { withSession } from '../session.ts';

export interface UiOptions {
  readonly port?: number;
  readonly open: boolean;
  readonly probe: boolean;
}

/** `lab ui`: serves the live UI until interrupted. */
export async function runUi(labs: readonly string[], { port, open, probe }: UiOptions): Promise<number> {
  const files = new LabFiles(labs);
  return withSession({ quiet: true }, async ({ engine, signal }) => {
    const hub = new UiHub({ engine, signal, probe, files, load: loadLab });
    try {
      const server = await startUiServer(hub, readFileSync(join(PACKAGE_ROOT, 'dist', 'live.html'), 'utf8'), port ?? 0);
      print(server.url);
      if (open && isTerminal('stdout')) await openSecretUrl(server.url);
      await new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }));
      await server.close();
    } finally {
      await hub.close();
    }
    return EXIT_CODES.ok;
  });
}
