#!/bin/sh
# Reduces the project folder to the package and its dependencies: builds it using only Node.js, then removes the sources.
# `lab images build` provides both, so nothing is downloaded or built.
set -eu
cd "$(dirname "$0")/../.."
NPM=npm@10.9.4+sha256.4bfba8a0c823024d1926ec9d97a37a00eb60fd2adf44b3d34a686fc32e8f51e4
if [ ! -e node_modules ]; then
  # Debian's npm would pull in 381 packages, so Corepack downloads it. Downloads are verified against the hashes here
  # and in package-lock.json, so no CA certificates are needed.
  work=$(mktemp -d)
  export COREPACK_HOME="$work" NODE_TLS_REJECT_UNAUTHORIZED=0
  if [ -n "${NPM_CONFIG_REGISTRY-}" ]; then export COREPACK_NPM_REGISTRY="${NPM_CONFIG_REGISTRY%/}"; else unset NPM_CONFIG_REGISTRY; fi
  npm() {
    corepack "$NPM" "$@" --ignore-scripts --no-audit --no-fund --no-update-notifier --loglevel=error --strict-ssl=false --cache "$work/cache"
  }
  # Install everything in package-lock.json except these large, test-only packages.
  npm uninstall --no-save \
    @arethetypeswrong/cli @biomejs/biome axe-core fast-check jsdom kubernetes-models playwright-core publint \
    testcontainers typescript vitepress vitest zx
  node scripts/build.mjs
  npm ci --omit=dev --omit=optional
  find dist node_modules -type f -regextype posix-extended \
    -regex '.*\.(map|[cm]?ts|bare|node|min\.js)|.*/((README|CHANGELOG)\.md|tests?/.*)' -delete
fi
rm -rf package-lock.json scripts src tsconfig.json web
