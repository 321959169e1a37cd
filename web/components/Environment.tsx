export interface EnvironmentEntry {
  readonly label: string;
  readonly values: readonly string[];
}

/** The test environment: engine, kernels, load balancers and software versions. */
export function Environment({
  entries,
  software,
}: {
  entries: readonly EnvironmentEntry[];
  software: readonly string[];
}) {
  return (
    <section aria-labelledby="environment">
      <h2 id="environment">Environment</h2>
      <dl class="environment">
        {entries.map(({ label, values }) => (
          <div>
            <dt>{label}</dt>
            {values.map((value) => (
              <dd>{value}</dd>
            ))}
          </div>
        ))}
      </dl>
      {software.length > 0 && (
        <details class="collapsible">
          <summary>Programs in the image ({software.length})</summary>
          <ul class="software">
            {software.map((line) => (
              <li>
                <code>{line}</code>
              </li>
            ))}
          </ul>
        </details>
      )}
    </section>
  );
}
