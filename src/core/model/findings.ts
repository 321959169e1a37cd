// The findings about the user's files that depend on what the running lab shows.

import type { Lab } from './lab.ts';

/** Returns a lab with one finding for the services that need masquerading and are not marked as having it. */
export function withMasqueradingFinding({ expectedMasquerading = [], ...lab }: Lab): Lab {
  const masquerading = lab.services.filter(({ masquerades }) => masquerades).map(({ name }) => name);
  const missing = expectedMasquerading.filter(({ service }) => !masquerading.includes(service));
  const [first] = missing;
  if (!first) return lab;
  const facts = missing.flatMap(({ finding }) => finding.facts ?? []);
  return { ...lab, findings: [...(lab.findings ?? []), { ...first.finding, facts }] };
}

/** Returns a lab for a further run, after the findings have been reported. */
export function withoutFindings({ findings: _, expectedMasquerading: __, ...lab }: Lab): Lab {
  return lab;
}
