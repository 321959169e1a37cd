import { ASKING } from './asking.ts';

// Shell completion must be fast, so avoid loading the full CLI for it.
if (process.argv[2] === ASKING)
  process.exitCode = await (await import('./commands/complete.ts')).complete(process.argv.slice(3));
else {
  const { main } = await import('./cli.ts');
  const { outliveReader, showWarnings } = await import('./output/print.ts');
  outliveReader();
  showWarnings();
  process.exitCode = await main(process.argv.slice(2));
}
