import { type ConfiguredTable, parseConfiguredTable } from '../../config/keepalived/configured-table.ts';
import { getNode } from '../../core/model/lookup.ts';
import { KEEPALIVED_CONF } from '../../nodes/keepalived/conf.ts';
import type { Action } from './action.ts';

/** Reads a director's current keepalived.conf, and the files that it may include. An earlier step may have edited them. */
export function createReadConfigurationAction(name: string, director: string): Action<ConfiguredTable> {
  return {
    name,
    run: async (testbed) => {
      const text = await testbed.run(director, ['cat', KEEPALIVED_CONF]);
      const files = text.includes('include') ? { ...getNode(testbed.lab, director).files } : {};
      for (const [path, file] of Object.entries(files))
        if (!file.external)
          files[path] = { ...file, base64: (await testbed.tryRun(director, ['base64', '-w0', path])).stdout };
      return parseConfiguredTable({ ...getNode(testbed.lab, director), files }, text);
    },
  };
}
