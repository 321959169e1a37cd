import type { FileViewModel } from '../../src/report/page/data.ts';
import { formatBytes } from './format.ts';
import { Scroll } from './Scroll.tsx';

/** Lists a report's raw files. Small text files expand inline. */
export function Files({ files }: { files: readonly FileViewModel[] }) {
  return (
    <ul class="files">
      {files.map((file) => (
        <li>
          {file.text === undefined ? (
            <span class="file-head">
              <a href={file.href} download={file.name}>
                {file.name}
              </a>
              <span class="muted">{formatBytes(file.bytes)}</span>
            </span>
          ) : (
            <details>
              <summary class="file-head">
                <code>{file.name}</code>
                <span class="muted">{formatBytes(file.bytes)}</span>
              </summary>
              <p>
                {/* A data URL still works if the page is shared without the report folder. */}
                <a href={`data:text/plain;charset=utf-8,${encodeURIComponent(file.text)}`} download={file.name}>
                  Download {file.name}
                </a>
              </p>
              <Scroll label={file.name}>
                <pre>{file.text}</pre>
              </Scroll>
            </details>
          )}
        </li>
      ))}
    </ul>
  );
}
