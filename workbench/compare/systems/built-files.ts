/** Finds the files of the built program that the comparison starts. */
import { createHash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { resolvePackageFilePath } from '../../../runtime/package-file.ts'

/** Returns the path of a file of the built program, as in `buildOutputPath('cli/main.js')`. */
export const buildOutputPath = (path: string): string => resolvePackageFilePath(`dist/${path}`)

export const missingBuildOutputMessage = (path: string): string | null =>
  existsSync(buildOutputPath(path)) ? null : 'not built: npm run build'

/** Returns the value of `NODE_OPTIONS` with which a server loads workbench/compare/preload.ts. */
export const nodeOptionsWithPreload = (): string =>
  `${process.env['NODE_OPTIONS'] ?? ''} --import=${pathToFileURL(buildOutputPath('bundle/preload.js'))}`

/** Returns a digest of the bundled program, which is the same on two machines if they have the same build. */
export function digestOfBuild(): string {
  const hash = createHash('sha256')
  for (const file of readdirSync(buildOutputPath('bundle')).sort())
    hash.update(readFileSync(buildOutputPath(`bundle/${file}`)))
  return hash.digest('hex')
}
