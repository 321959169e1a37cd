import { COMPLETION_COMMAND } from './app/cli/completion/completion-scripts.ts';

// Shell completion must be fast, so avoid loading the full CLI for it.
if (process.argv[2] === COMPLETION_COMMAND)
  process.exitCode = await (await import('./app/cli/completion/complete.ts')).runComplete(process.argv.slice(3));
else {
  const { main } = await import('./app/cli/cli.ts');
  const { tolerateOutputErrors, installWarningHandler } = await import('./report/terminal/print.ts');
  tolerateOutputErrors();
  installWarningHandler();
  process.exitCode = await main(process.argv.slice(2));
}
