import { useLayoutEffect, useRef } from 'preact/hooks';
import type { SourceFile, SourceMap } from '../../src/core/model/source-map.ts';
import { Scroll } from '../components/Scroll.tsx';

interface SourceViewProps extends Pick<SourceMap, 'files' | 'differences'> {
  /** The lines of the selected step, as `FILE:LINE`. The parent element scrolls to the first. */
  readonly selectedLines?: readonly string[] | undefined;
}

/** Shows the user's files, and marks the statements in which the directors differ. */
export function SourceView({ files, differences, selectedLines }: SourceViewProps) {
  const root = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const pane = root.current?.parentElement;
    const row = root.current?.querySelector('[aria-current]');
    if (pane && row)
      pane.scrollTop += row.getBoundingClientRect().top - pane.getBoundingClientRect().top - pane.clientHeight / 3;
  }, [selectedLines]);
  const unshown = differences.filter(({ file }) => !files.some(({ path }) => path === file));
  return (
    <div class="sources" ref={root}>
      {unshown.map(({ file, line, text }) => (
        <p class="notice">
          {file}:{line} {text}
        </p>
      ))}
      {files.map((file) => (
        <FileView file={file} differences={differences} selectedLines={selectedLines} />
      ))}
    </div>
  );
}

function FileView({
  file: { path, lines },
  differences,
  selectedLines,
}: Omit<SourceViewProps, 'files'> & { file: SourceFile }) {
  const rows = lines.map((code, i) => {
    const own = differences.filter(({ file, line }) => file === path && line === i + 1);
    return (
      <tr
        class={own.length > 0 ? 'source-differs' : undefined}
        aria-current={selectedLines?.includes(`${path}:${i + 1}`) || undefined}
      >
        <th scope="row">{i + 1}</th>
        <td class="source-code">{code}</td>
        <td>
          {own.map(({ text }) => (
            <span>≠ {text}</span>
          ))}
        </td>
      </tr>
    );
  });
  return (
    <details open>
      <summary>{path}</summary>
      <Scroll label={path}>
        <table class="source">
          <tbody>{rows}</tbody>
        </table>
      </Scroll>
    </details>
  );
}
