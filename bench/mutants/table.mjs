// Formats the results of bench/mutants as Markdown tables.

/** Returns the latest result of each mutation, with a reason if it is a known equivalent. */
function classifyResults(results, equivalent) {
  const latestById = new Map(results.map((r) => [r.id, r]));
  return [...latestById.values()].map((r) => ({
    ...r,
    reason: r.result === 'survived' ? equivalent.find((e) => e.pattern.test(r.id))?.reason : undefined,
  }));
}

const count = (rows, predicate) => rows.filter(predicate).length;

/** Returns lines of Markdown: counts by lab and by kind, the checks that detect most, and every survivor. */
export function renderMutationTable(results, equivalent) {
  const rows = classifyResults(results, equivalent);
  const distinctValues = (key) => [...new Set(rows.map((r) => r[key]))].sort();
  const renderRow = (name, group) => {
    const n = (f) => count(group, f);
    return `| ${name} | ${group.length} | ${n((r) => r.result === 'caught')} | ${n((r) => r.reason)} | ${n((r) => r.result === 'survived' && !r.reason)} | ${n((r) => r.result === 'inconclusive' || r.result === 'no verdict')} | ${n((r) => r.result === 'not applicable')} |`;
  };
  const renderHeader = (title) => [
    `| ${title} | tried | caught | equivalent | survived | no verdict | not applicable |`,
    '| --- | --- | --- | --- | --- | --- | --- |',
  ];
  const checks = new Map();
  for (const id of rows.flatMap((r) => r.failedChecks)) checks.set(id, (checks.get(id) ?? 0) + 1);
  const countSoleDetections = (id) => count(rows, (r) => r.failedChecks.length === 1 && r.failedChecks[0] === id);
  return [
    ...renderHeader('lab'),
    ...distinctValues('lab').map((l) =>
      renderRow(
        l,
        rows.filter((r) => r.lab === l),
      ),
    ),
    renderRow('**all**', rows),
    '',
    ...renderHeader('kind'),
    ...distinctValues('kind').map((k) =>
      renderRow(
        k,
        rows.filter((r) => r.kind === k),
      ),
    ),
    '',
    '| check | caught | caught by this check only |',
    '| --- | --- | --- |',
    ...[...checks].sort((a, b) => b[1] - a[1]).map(([id, n]) => `| ${id} | ${n} | ${countSoleDetections(id)} |`),
    '',
    '| survivor | reason |',
    '| --- | --- |',
    ...rows
      .filter((r) => r.result === 'survived')
      .map((r) => `| ${r.id.replaceAll('|', '\\|')} | ${r.reason ?? '**coverage gap**'} |`),
  ].join('\n');
}
