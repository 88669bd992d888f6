import { execFileSync } from 'node:child_process'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'
import { packageVersion } from '../../runtime/package-version.ts'

/**
 * Returns the git commit of the running code, followed by "and changes" if there are uncommitted changes.
 * Without git, returns the package version.
 */
export function describeCodeRevision(): string {
  const git = (...words: string[]) =>
    execFileSync('git', ['-C', dirname(fileURLToPath(import.meta.url)), ...words], {
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'ignore'],
    }).trim()
  try {
    return git('rev-parse', '--short', 'HEAD') + (git('status', '--porcelain') === '' ? '' : ' and changes')
  } catch {
    return `version ${packageVersion()}`
  }
}
