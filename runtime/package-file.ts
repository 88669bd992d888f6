import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'

/**
 * Returns the path of a file of the catenary package, such as `dist/cli/main.js`. It works from the sources,
 * from dist and from a bundle, which lie at different depths.
 */
export const resolvePackageFilePath = (path: string): string =>
  join(dirname(createRequire(import.meta.url).resolve('catenary/package.json')), path)
