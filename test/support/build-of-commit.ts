import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, renameSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/**
 * The commit against which speed is measured. Compared only with its parent, each commit could lose a little.
 */
export const BASE_COMMIT = '77e94fa0'

/** Returns the folder of a build of `BASE_COMMIT`. The first call builds it, which takes a minute or two. */
export function baseBuild(): string {
  const folder = join(tmpdir(), `catenary-base-${BASE_COMMIT}-${process.getuid?.()}`)
  if (existsSync(folder)) return folder
  console.error(`building commit ${BASE_COMMIT} in ${folder}`)
  const unfinished = mkdtempSync(`${folder}-`)
  const input = execFileSync('git', ['archive', BASE_COMMIT], { maxBuffer: 2 ** 30 })
  execFileSync('tar', ['-x', '-C', unfinished], { input })
  execFileSync('npm', ['ci', '--no-audit', '--no-fund'], {
    cwd: unfinished,
    stdio: ['ignore', 'ignore', 'inherit'],
  })
  renameSync(unfinished, folder)
  return folder
}
