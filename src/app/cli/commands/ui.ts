import { readPackageFile } from '../../../core/util/folders.ts';
import { isTerminal, print } from '../../../report/terminal/print.ts';
import { UiHub } from '../../live/hub.ts';
import { LabFiles } from '../../live/lab-files.ts';
import { startUiServer } from '../../live/server.ts';
import { openSecretUrl } from '../browser.ts';
import { commonFlags, defineCommand, flag, positional } from '../define-command.ts';
import { withSession } from '../session.ts';

/** `lab ui`: serves the live UI until interrupted. */
export const uiCommand = defineCommand({
  arguments: { labs: positional('[lab...]', 'Labs outside labs/ that the UI may start', 'lab') },
  flags: {
    ...commonFlags.server(),
    probe: flag('--no-probe', 'Do not send probe requests to the lab being viewed'),
  },
  notes: [
    'The UI listens on the loopback address. The part of the URL after # is an access token, without which the page shows',
    'no lab. Press Ctrl-C to stop; labs keep running and faults stay active.',
  ],
  examples: ['lab ui', 'lab ui ./mine', 'lab ui --port 8080 --no-open'],
  async run({ labs }, { port = 0, open, probe }) {
    const files = new LabFiles(labs);
    return withSession({ quiet: true }, async ({ engine, signal }) => {
      const hub = new UiHub({ engine, signal, probe, files });
      try {
        const server = await startUiServer(hub, readPackageFile('dist/live.html'), port);
        print(server.url);
        if (open && isTerminal('stdout')) await openSecretUrl(server.url);
        await new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }));
        await server.close();
      } finally {
        await hub.close();
      }
    });
  },
});
