import type { LabPage } from '../../src/report/page/data.ts';
import { VerdictMark } from '../components/VerdictMark.tsx';
import { toFragment } from './route.ts';
import { getLabVerdict } from './selectors.ts';

/** Navigation between the labs of a report. */
export function Sidebar({ labs, current }: { labs: readonly LabPage[]; current: string | undefined }) {
  return (
    <nav class="sidebar" aria-label="Labs">
      <a href="#/" aria-current={current === undefined ? 'page' : undefined} class="sidebar-all">
        Overview
      </a>
      <ul>
        {labs.map((lab) => (
          <li>
            <a href={`#${toFragment({ lab: lab.name })}`} aria-current={current === lab.name ? 'page' : undefined}>
              <VerdictMark verdict={getLabVerdict(lab)} />
              <span>{lab.name}</span>
            </a>
          </li>
        ))}
      </ul>
    </nav>
  );
}
