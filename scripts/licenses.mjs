// Bundled libraries may only be redistributed together with their licences.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

const PACKAGE = /^.*node_modules\/(?:@[^/]+\/)?[^/]+(?=\/)/;

/** Every package that `collectLicenses` has found in a bundle so far, by its folder. */
export const bundledPackages = new Map();

/** Returns the deduplicated licence texts of the packages in an esbuild metafile. */
export function collectLicenses({ outputs }) {
  const files = Object.values(outputs).flatMap(({ inputs }) => Object.entries(inputs));
  const folders = files.flatMap(([file, { bytesInOutput }]) => (bytesInOutput > 0 && file.match(PACKAGE)) || []);
  const packagesByLicense = new Map();
  for (const folder of [...new Set(folders)].sort()) {
    const { name, version, license, author } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
    bundledPackages.set(folder, { name, version, path: folder });
    const texts = readdirSync(folder)
      .filter((file) => /^(licen[cs]e|copying|notice)/i.test(file))
      .map((file) => readFileSync(join(folder, file), 'utf8').trim());
    const text = texts.join('\n\n') || `${license}, by ${author?.name ?? author}`;
    packagesByLicense.set(text, [...(packagesByLicense.get(text) ?? []), `${name} ${version}`]);
  }
  return [...packagesByLicense]
    .map(([text, packages]) => `${packages.join(', ')}\n\n${text}\n`)
    .join(`\n${'-'.repeat(80)}\n\n`);
}
