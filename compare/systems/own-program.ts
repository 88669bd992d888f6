/** Finds the files of the built program that the comparison starts. */
import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

/** Only tests run this file as TypeScript. Node cannot start the sources, so tests use the files in dist/. */
const BUILT = new URL(import.meta.url.endsWith('.ts') ? '../../dist/' : '../../', import.meta.url)

/** A file of the built program: `builtFile('cli/main.js')`. */
export const builtFile = (path: string): string => fileURLToPath(new URL(path, BUILT))

export const missingUnlessBuilt = (path: string): string | null =>
  existsSync(builtFile(path)) ? null : 'not built: npm run build'
