/** Finds the files of the built program that the comparison starts. */
import { existsSync } from 'node:fs'
import { packageFile } from '../../launcher/package-file.ts'

/** A file of the built program: `builtFile('cli/main.js')`. */
export const builtFile = (path: string): string => packageFile(`dist/${path}`)

export const missingUnlessBuilt = (path: string): string | null =>
  existsSync(builtFile(path)) ? null : 'not built: npm run build'
