import type { LiveTable } from '../../src/app/live/messages.ts';
import { ServiceTables } from '../components/ServiceTables.tsx';
import type { LiveConnection } from './connection.ts';
import { Weight } from './Weight.tsx';

export interface TablesProps {
  readonly lab: string;
  readonly tables: readonly LiveTable[];
  readonly send: LiveConnection['send'];
}

/** The service tables of all directors, with editable weights. */
export function Tables({ lab, tables, send }: TablesProps) {
  return (
    <section aria-labelledby="tables-title">
      <h2 id="tables-title">Service tables</h2>
      {tables.length === 0 && <p class="muted">none</p>}
      <ServiceTables
        tables={tables.map((t) => ({
          node: t.node,
          services: t.services.map((s) => ({
            name: s.name,
            scheduler: s.scheduler,
            servers: s.realServers.map((r) => [
              r.node,
              r.forward,
              String(r.weight),
              String(r.active),
              String(r.inactive),
              String(r.rate ?? ''),
            ]),
          })),
        }))}
        extraColumns={['Active', 'Inactive', 'New/s']}
        renderWeight={(table, service, realServer, weight) => (
          <Weight
            key={weight}
            label={`Weight of ${realServer} in ${service} on ${table}`}
            weight={weight}
            onChange={(newWeight) => send({ type: 'weight', lab, service, real: realServer, weight: newWeight })}
          />
        )}
      />
    </section>
  );
}
