import { fileURLToPath } from 'node:url';

/** The src/ folder when running from source, at any depth; otherwise the bundled file in dist/. */
const CODE_URL = import.meta.url.replace(/^(.*\/src\/).*\.ts$/, '$1');

/** The project's own folder, which holds labs/ and images/: the parent of src/ and of dist/. */
export const HOME = fileURLToPath(new URL('..', CODE_URL));
