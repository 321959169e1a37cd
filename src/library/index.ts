/** lvslab as a library: `import { Lab } from 'lvslab'`. */
export type { CheckResult, Counts, Event, Verdict } from '../events.ts';
export { Failure } from '../failure.ts';
export type { Distribution } from '../report/distribution.ts';
export type { Report } from '../report/report-types.ts';
export { Lab } from './lab.ts';
export type {
  Capture,
  CaptureOptions,
  ExecResult,
  OutageOptions,
  OutageResult,
  TestOptions,
  UpOptions,
} from './options.ts';
