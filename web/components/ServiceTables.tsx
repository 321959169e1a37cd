import type { ComponentChildren } from 'preact';
import { Scroll } from './Scroll.tsx';

/** A director's service table. Each server row holds the address, forwarding method, weight and any extra columns. */
interface DirectorTable {
  readonly node: string;
  readonly services: readonly {
    readonly name: string;
    readonly scheduler: string;
    readonly servers: readonly (readonly string[])[];
  }[];
}

export interface ServiceTablesProps {
  readonly tables: readonly DirectorTable[];
  /** Headings of numeric columns after the weight. */
  readonly extraColumns?: readonly string[];
  /** Custom renderer for the weight cell, such as an input field. */
  readonly renderWeight?: (table: string, service: string, server: string, weight: string) => ComponentChildren;
}

/** The directors' service tables, used by both the report and the live page. */
export function ServiceTables({ tables, extraColumns = [], renderWeight }: ServiceTablesProps) {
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
                {['Weight', ...extraColumns].map((heading) => (
                  <th scope="col" class="number">
                    {heading}
                  </th>
                ))}
              </tr>
            </thead>
            {table.services.map((service) => (
              <tbody>
                <tr>
                  <th scope="rowgroup" colSpan={3 + extraColumns.length}>
                    {service.name} <span class="muted">{service.scheduler}</span>
                  </th>
                </tr>
                {service.servers.map(([server = '', forward, weight = '', ...numbers]) => (
                  <tr key={server}>
                    <td>→ {server}</td>
                    <td>{forward}</td>
                    <td class="number">{renderWeight?.(table.node, service.name, server, weight) ?? weight}</td>
                    {numbers.map((n) => (
                      <td class="number">{n}</td>
                    ))}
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
