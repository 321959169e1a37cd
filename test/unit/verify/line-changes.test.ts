import { expect, it } from 'vitest';
import { explainDoubtfulChange, listLineChanges } from '../../../src/verify/diagnosis/line-changes.ts';
import { importFixture } from '../../support/import-fixtures.ts';
import { renderInstance, renderScript } from '../../support/keepalived-configs.ts';
import { HAPROXY_CFG } from '../../support/own-files.ts';

it('respells no path after a keyword, and gives no fix that respells a script', () => {
  const { lab } = importFixture({
    'k.conf': renderScript('/usr/bin/curl -f localhost/healthy') + renderInstance(100, 'track_script {\nalive\n}'),
    'haproxy.cfg': `${HAPROXY_CFG}  monitor-uri /healthz\n`,
  });
  const changes = listLineChanges(lab).filter(
    ({ origin, at }) => origin === 'spelling' && at.text.startsWith('script '),
  );
  expect(changes.map((change) => [change.added[0]?.text, explainDoubtfulChange(change)])).toEqual([
    ['script "/usr/bin/curl -f localhost/healthz"', 'that may only have broken the script'],
  ]);
});
