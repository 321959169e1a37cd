import type { Lab } from '../../../core/model/lab.ts';
import { findVrrpInstanceByAddress, getDirectors, getNode } from '../../../core/model/lookup.ts';
import type { SnatRule } from '../../../core/model/snat.ts';
import { getDirectorSnatRules } from '../../../core/model/snat.ts';
import { formatEndpoint } from '../../../core/net/cidr.ts';
import type { ExpectedSnatEntry } from '../../../nodes/drivers/driver.ts';
import { getDriver } from '../../../nodes/drivers/index.ts';
import type { ServiceTable, TableService } from '../../../nodes/drivers/service-table.ts';
import { getMaster } from '../../analysis/directors.ts';
import type { Check } from '../check.ts';
import { ABSENT, buildPropertyCheck, buildServiceListCheck, formatSorted, hasCustomTable } from './table.ts';

/**
 * Checks that the director's table contains an SNAT rule and no unexpected entries. Skipped if the driver does not list
 * SNAT rules.
 */
export function buildSnatTableChecks(lab: Lab, rule: SnatRule, waitMs: number): readonly Check[] {
  const vrrp = rule.backups && findVrrpInstanceByAddress(lab, rule.to);
  return buildDirectorSnatChecks(lab, rule, waitMs).map((check, i) => ({
    ...check,
    evaluate: (recording) => {
      const [active = rule] = vrrp ? getDirectorSnatRules([rule], getMaster(recording, vrrp).name) : [];
      return (buildDirectorSnatChecks(lab, active, waitMs)[i] ?? check).evaluate(recording);
    },
  }));
}

function buildDirectorSnatChecks(lab: Lab, rule: SnatRule, waitMs: number): readonly Check[] {
  const director = getNode(lab, rule.director);
  const shown = getDriver(director).getExpectedSnatEntries(director, rule);
  if (shown.length === 0) return [];
  if (hasCustomTable(director)) return [buildCustomSnatCheck(lab, rule, shown, waitMs)];
  const describe = (
    s: Pick<TableService, 'address' | 'scheduler'> & { readonly realServers: ExpectedSnatEntry['realServers'] },
  ) =>
    `${s.address} ${s.scheduler} → ${formatSorted(s.realServers.map((r) => `${formatEndpoint(r.address, r.port)} ${r.forward} ${r.weight}`)) || 'no address'}`;
  const property = { id: 'table.snat', label: 'SNAT services', getExpected: () => formatSorted(shown.map(describe)) };
  const addresses = shown.map((s) => s.address);
  const getActual = ({ services }: ServiceTable) =>
    formatSorted(services.filter((s) => addresses.includes(s.address)).map(describe)) || ABSENT;
  return [
    buildPropertyCheck(rule.name, [director], waitMs, property, getActual),
    buildServiceListCheck(lab, rule.name, [director], waitMs),
  ];
}

/** A custom configuration may spell a match otherwise, but backups too must translate each protocol to the address. */
function buildCustomSnatCheck(lab: Lab, rule: SnatRule, entries: readonly ExpectedSnatEntry[], waitMs: number): Check {
  const getProtocol = ({ address }: { readonly address: string }) => address.replace(/,.*/, '');
  const protocols = entries.map(getProtocol);
  const directors = getDirectors(lab).filter(({ name }) => getDirectorSnatRules([rule], name).length > 0);
  const label = `protocols translated to ${rule.to}`;
  const property = { id: 'table.snat', label, getExpected: () => formatSorted(protocols) };
  return buildPropertyCheck(rule.name, directors, waitMs, property, ({ services }) => {
    const active = services.filter((s) => s.realServers.some((r) => r.address === rule.to && r.weight > 0));
    return formatSorted(protocols.filter((protocol) => active.some((s) => getProtocol(s) === protocol)));
  });
}
