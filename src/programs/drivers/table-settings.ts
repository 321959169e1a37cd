import type { TableRealServer, TableService } from './table-entry.ts';

/** Values by keepalived.conf keyword. A value is undefined if the configuration does not determine it. */
export type ConfiguredSettings = Readonly<Record<string, string | number | boolean | undefined>>;

/** Returns the settings of a table entry by their keywords in keepalived.conf. */
export function getServiceSettings(entry: TableService): ConfiguredSettings {
  const { scheduler, persistence = 0, mask, flags, address, family } = entry;
  const flagNames = ['ops', `${scheduler}-port`, `${scheduler}-fallback`];
  return {
    lb_algo: scheduler,
    persistence_timeout: persistence,
    persistence_granularity: mask ?? (family === 6 || address.includes(':') ? 128 : 32),
    ...Object.fromEntries(flagNames.map((flag) => [flag, flags.join().includes(flag)])),
    flags: flags.join(),
  };
}

export function getServerSettings({ weight, forward, upper, lower }: TableRealServer): ConfiguredSettings {
  return { weight, lb_kind: forward, uthreshold: upper, lthreshold: lower };
}
