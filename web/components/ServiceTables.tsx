import type { ComponentChildren } from 'preact';
import type { RealServerView, TableView } from '../../src/report/page/data.ts';
import { Scroll } from './Scroll.tsx';

export interface ServiceTablesProps {
  readonly tables: readonly TableView[];
  /** Set for a running lab, whose weights can be edited and whose counters are current. */
  readonly renderWeight?: (director: string, service: string, server: RealServerView) => ComponentChildren;
}

/** The directors' service tables, used by both the report and the live page. */
export function ServiceTables({ tables, renderWeight }: ServiceTablesProps) {
  const counters = renderWeight ? ['Active', 'Inactive', 'New/s'] : [];
  if (tables.length === 0) return <p class="muted">No director has a service table.</p>;
  return (
    <div class="tables">
      {tables.map((table) => (
        <Scroll label={`Service table of ${table.node}`}>
          <table>
            <caption>{table.node}</caption>
            <thead>
              <tr>
                <th scope="col">Service / real server</th>
                <th scope="col">Forward</th>
                {['Weight', ...counters].map((heading) => (
                  <th scope="col" class="number">
                    {heading}
                  </th>
                ))}
              </tr>
            </thead>
            {table.services.map((service) => (
              <tbody>
                <tr>
                  <th scope="rowgroup" colSpan={3 + counters.length}>
                    {service.name} <span class="muted">{service.scheduler}</span>
                  </th>
                </tr>
                {service.realServers.map((server) => (
                  <tr key={server.address}>
                    <td title={server.address}>→ {server.label ?? server.node}</td>
                    <td>{server.forward}</td>
                    <td class="number">{renderWeight?.(table.node, service.name, server) ?? server.weight}</td>
                    {renderWeight &&
                      [server.active, server.inactive, server.rate].map((n) => <td class="number">{n}</td>)}
                  </tr>
                ))}
              </tbody>
            ))}
          </table>
        </Scroll>
      ))}
    </div>
  );
}
