/** Finds the files of the built program that the comparison starts. */
import { existsSync } from 'node:fs'
import { packageFile } from '../../launcher/package-file.ts'

/** A file of the built program: `builtFilePath('cli/main.js')`. */
export const builtFilePath = (path: string): string => packageFile(`dist/${path}`)

export const checkFileIsBuilt = (path: string): string | null =>
  existsSync(builtFilePath(path)) ? null : 'not built: npm run build'
