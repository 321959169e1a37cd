// npm start: sets up a fresh clone and starts an example cluster.
import { logStep, runOrExit, setup } from './setup.mjs';

await setup();
runOrExit(process.execPath, ['bin/lab', 'up', 'fnat-keepalived']);
for (let i = 0; i < 2; i++) {
  logStep('bin/lab exec fnat-keepalived client -- curl -s http://192.168.100.254');
  runOrExit(
    process.execPath,
    ['bin/lab', 'exec', 'fnat-keepalived', 'client', '--', 'curl', '-s', 'http://192.168.100.254'],
    { stdio: ['ignore', 'inherit', 'inherit'] },
  );
}
logStep(
  'the lab is still running. Inspect it with bin/lab inspect fnat-keepalived, test it with bin/lab test fnat-keepalived, or remove it with bin/lab down fnat-keepalived',
);
