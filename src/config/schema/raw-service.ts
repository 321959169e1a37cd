import type { RawLab } from './lab.ts';

export type RawService = NonNullable<RawLab['services']>[string];
export type RawRealServer = RawService['reals'][string];
