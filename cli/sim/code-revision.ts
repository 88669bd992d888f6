import { execFileSync } from 'node:child_process'
import { packageDirectory, packageVersion } from '../../runtime/package-version.ts'

/**
 * Returns the git commit of the running code, followed by "and changes" if there are uncommitted changes.
 * Without git, or if the package is not the root of a repository, returns the package version.
 */
export function describeCodeRevision(directory = packageDirectory()): string {
  const version = `version ${packageVersion()}`
  if (directory === null) return version
  const git = (...words: string[]) =>
    execFileSync('git', ['-C', directory, ...words], {
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'ignore'],
    }).trim()
  try {
    // The prefix is the package's path within the repository. If there is one, the repository belongs to the
    // application that has installed the package.
    if (git('rev-parse', '--show-prefix') !== '') return version
    return git('rev-parse', '--short', 'HEAD') + (git('status', '--porcelain') === '' ? '' : ' and changes')
  } catch {
    return version
  }
}
