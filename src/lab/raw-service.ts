import type { RawLab } from './schema.ts';

export type RawService = NonNullable<RawLab['services']>[string];
export type RawRealServer = RawService['reals'][string];
