import { relative } from 'node:path';
import { BaseSequencer, type TestSpecification } from 'vitest/node';

/**
 * The files of test/e2e that take minutes, in the order in which they start. Labs in virtual time keep a core busy, and labs in
 * real time mostly wait, so the two kinds alternate. `npm run test:full` lists the slowest files.
 */
export const LONG_FILES = [
  'dpvs/checklist',
  'negative/variants-1',
  'tutorials/three-forms',
  'tutorials/direct-routing',
  'kubernetes/kubernetes',
  'negative/variants-2',
  'dpvs/labs',
  'negative/variants-3',
  'tutorials/haproxy',
  'tutorials/ansible',
  'dpvs/typed',
  'change/changes',
  'lifecycle/undo',
  'features/edit',
  'tutorials/nat',
  'negative/generated',
  'fuzz/c-parsers',
  'tutorials/two-backups',
  'clock/calibration',
  'tutorials/blank-node',
  'tutorials/reboot',
  'clock/auto',
  'features/director-faults',
  'lifecycle/interrupt',
  'features/known-behaviour',
  'dpvs/known-behaviour',
  'qemu/custom-kernel',
  'catalogue/tutorial',
  'security/privileges',
].map((name) => `test/e2e/${name}.test.ts`);

/** Starts the long files first, so that none runs alone at the end. In a fresh clone, vitest would go by their size. */
export class LongFilesFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const getRank = ({ moduleId }: TestSpecification) => {
      const index = LONG_FILES.indexOf(relative(this.ctx.config.root, moduleId));
      return index < 0 ? LONG_FILES.length : index;
    };
    const sorted = await super.sort(files);
    return sorted.sort((a, b) => getRank(a) - getRank(b));
  }
}
