import { type Image, NODE_IMAGE } from './images.ts';

/** Returns an image with Debian packages installed on top of `parent` (images/packages). */
export function addPackages(parent: Image, packages: readonly string[]): Image {
  return { ...NODE_IMAGE, name: 'packages', parent, arguments: { PACKAGES: packages.join(' ') } };
}

/** Returns the package that Debian does not have, given the error of a failed build of that image. */
export function findUnknownPackage(output: string): string | undefined {
  return /Debian has no package ([a-z0-9]\S*)/.exec(output)?.[1];
}
