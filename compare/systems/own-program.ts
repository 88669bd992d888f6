/** Finds the files of the built program that the comparison starts. */
import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

/**
 * The folder of the compiled program. Tests run this file as TypeScript, but Node cannot start the TypeScript
 * sources as child processes, so tests use the files in dist/.
 */
const BUILT = new URL(import.meta.url.endsWith('.ts') ? '../../dist/' : '../../', import.meta.url)

/** A file of the built program: `builtFile('cli/main.js')`. */
export const builtFile = (path: string): string => fileURLToPath(new URL(path, BUILT))

export const missingUnlessBuilt = (path: string): string | null =>
  existsSync(builtFile(path)) ? null : 'not built: npm run build'
