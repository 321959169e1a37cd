import type { SourceItem, SourceMap } from '../../core/model/source-map.ts';
import type { Report } from '../../verify/results/history.ts';

/**
 * Returns the lines of the user's files that a step concerns, as `FILE:LINE`: those that its failure names, or else
 * the servers, health checks and VRRP instances of the nodes of its faults.
 */
export function findSourceLines(
  sourceMap: SourceMap | undefined,
  { results, diagnoses }: Pick<Report, 'results' | 'diagnoses'>,
  title: string,
  faults: readonly { readonly spec: string; readonly text: string }[],
): readonly string[] {
  if (!sourceMap) return [];
  const failures = results.filter(({ step, verdict }) => step === title && verdict === 'failed');
  const texts = [
    ...(failures.length > 0 ? diagnoses : []).flatMap(({ summary, source = '', evidence, fix }) => [
      summary,
      source,
      ...evidence,
      fix,
    ]),
    ...failures.map(({ actual }) => actual),
  ];
  const cited = texts
    .flatMap((text) => text.split(/[\s("]/))
    .flatMap((word) => {
      const [, file, line] = /^([^:]+):(\d+)/.exec(word) ?? [];
      return sourceMap.files.some(({ path }) => path === file) ? { file, line } : [];
    });
  const targets = faults.filter(({ text }) => title.includes(text)).map(({ spec }) => spec.split(/[:/@+=]/)[1]);
  const isTargeted = ({ kind, node, server }: SourceItem) => {
    const subject = kind === 'instance' ? node : server;
    return subject !== undefined && targets.includes(subject);
  };
  const lines = cited.length > 0 ? cited : sourceMap.items.filter(isTargeted);
  return [...new Set(lines.map(({ file, line }) => `${file}:${line}`))];
}
