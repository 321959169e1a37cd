/** lvslab as a library: `import { Lab } from 'lvslab'`. */

export { Failure } from '../../core/errors/failure.ts';
export type { CheckResult, Counts, Diagnosis, Event, Verdict, VirtualTime } from '../../core/events.ts';
export type { Report, RunVerdict } from '../../verify/results/history.ts';
export { getRunVerdict } from '../../verify/results/history.ts';
export type { Distribution } from '../../verify/results/statistics.ts';
export { Lab } from './lab.ts';
export type {
  Capture,
  CaptureOptions,
  ExecResult,
  OutageOptions,
  OutageResult,
  RunOptions,
  TestOptions,
  UpOptions,
} from './options.ts';
