import * as z from 'zod';
import { BUNDLED_BUILD } from '../../core/model/keywords.ts';
import { expecting, stringSchema } from './primitives.ts';

/** A custom build or a Debian package version. Versions must be strings, because YAML would read 10.10 as 10.1. */
const programSchema = (description: string, version: string) =>
  stringSchema(
    `a path relative to the lab file, or a quoted version from a Debian release ("${version}")`,
    description,
    (v) => v !== '',
  );

export const buildsSchema = z.strictObject(
  {
    keepalived: programSchema(
      'The keepalived binary for IPVS directors, or its build or install folder',
      '2.2.7',
    ).optional(),
    frr: programSchema(
      'The folder in which FRR was built or installed, for nodes that run OSPF or BGP',
      '10.3',
    ).optional(),
  },
  expecting('replacements for the bundled programs: { keepalived: ./build/keepalived, frr: "10.3" }'),
);

/** The keepalived of one director. */
export const keepalivedBuildSchema = (description: string) =>
  programSchema(
    `${description}: a version from a Debian release, a binary or its folder, or \`${BUNDLED_BUILD}\` for the bundled one`,
    '2.2.7',
  );

export const nodeBuildsSchema = z
  .strictObject(
    { keepalived: keepalivedBuildSchema("This director's keepalived") },
    expecting('{ keepalived: "2.2.7" }'),
  )
  .meta({ description: "Overrides the lab's `builds` and `--keepalived` on a kernel LVS director" });
