/** Finds the files of the built program that the comparison starts. */
import { existsSync } from 'node:fs'
import { resolvePackageFilePath } from '../../launcher/package-file.ts'

/** A file of the built program: `buildOutputPath('cli/main.js')`. */
export const buildOutputPath = (path: string): string => resolvePackageFilePath(`dist/${path}`)

export const missingBuildOutputMessage = (path: string): string | null =>
  existsSync(buildOutputPath(path)) ? null : 'not built: npm run build'
