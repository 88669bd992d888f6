import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, renameSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** The newest published release, 0.6.0. Upgrades begin on it, and speed is measured against it. */
export const LAST_RELEASE_COMMIT = '69bae554d'

/** Returns the folder of a build of an earlier commit. The first call builds it, in a minute or two. */
export function buildOfCommit(commit: string): string {
  const folder = join(tmpdir(), `catenary-base-${commit}-${process.getuid?.()}`)
  if (existsSync(folder)) return folder
  console.error(`building commit ${commit} in ${folder}`)
  const unfinished = mkdtempSync(`${folder}-`)
  const input = execFileSync('git', ['archive', commit], { maxBuffer: 2 ** 30 })
  execFileSync('tar', ['-x', '-C', unfinished], { input })
  execFileSync('npm', ['ci', '--no-audit', '--no-fund'], {
    cwd: unfinished,
    stdio: ['ignore', 'ignore', 'inherit'],
  })
  renameSync(unfinished, folder)
  return folder
}
