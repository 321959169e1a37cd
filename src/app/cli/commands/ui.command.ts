import { countFlag, defineCommand, negatedFlag, variadicArgument } from '../define-command.ts';

export const uiCommand = defineCommand({
  name: 'ui',
  summary: 'Open a web UI to monitor labs, inject faults, capture packets, run tests and edit lab files',
  arguments: { labs: variadicArgument('[lab...]', 'Labs outside labs/ that the UI may start and edit', 'lab') },
  flags: {
    port: countFlag('--port <n>', 'Port to listen on (default: any free port)', 65_535),
    open: negatedFlag('--no-open', 'Print the URL without opening a browser'),
    probe: negatedFlag('--no-probe', 'Do not send probe requests to the lab being viewed'),
  },
  notes: [
    'The UI listens on the loopback address. The part of the URL after # is an access token, required for every request',
    'except those for the static page. Press Ctrl-C to stop; labs keep running and faults stay active.',
  ],
  examples: ['lab ui', 'lab ui ./mine', 'lab ui --port 8080 --no-open'],
  run: async ({ labs }, options) => (await import('./ui.ts')).runUi(labs, options),
});
