// Builds if dist/ is absent or older than its sources. `npm start` right after `npm ci`, which has built
// already, is therefore instant. Usage: node scripts/build-if-needed.mjs [--root <folder>]

import { spawnSync } from 'node:child_process'
import { existsSync, statSync, utimesSync } from 'node:fs'
import { join } from 'node:path'
import { filesBelow, readArguments, SOURCE_FOLDERS } from './source-files.mjs'

/** The last file that the compiler writes. Its modification time is taken as the time of the build. */
const BUILD_INFO = 'dist/.tsbuildinfo'
/** Folders with programs that only this project's developers run. */
const TOOL_FOLDERS = ['test/bench', 'test/explore', 'test/fuzz', 'test/mutants', 'test/torture']
const PAGE_SOURCE = 'workbench/learn/page/index.html'
const PAGES = ['page', 'live-page', 'student-page'].map((name) => `dist/${name}/index.html`)

const { root } = readArguments()
const reason = whyBuild()
if (reason !== null) {
  console.error(`building: ${reason}`)
  process.exitCode = build()
}

function whyBuild() {
  if (!existsSync(join(root, BUILD_INFO))) return 'there is no dist/ yet'
  if (existsSync(join(root, PAGE_SOURCE)) && !PAGES.every((page) => existsSync(join(root, page))))
    return 'there is no page yet'
  const built = statSync(join(root, BUILD_INFO)).mtimeMs
  const inputs = ['package.json', 'tsconfig.json', 'tsconfig.build.json'].filter((path) =>
    existsSync(join(root, path)),
  )
  for (const folder of [...SOURCE_FOLDERS, ...TOOL_FOLDERS])
    inputs.push(...filesBelow({ root, folder, matches: /./ }))
  const newer = inputs.find((path) => statSync(join(root, path)).mtimeMs > built)
  return newer === undefined ? null : `${newer} is newer than dist/`
}

/**
 * Builds, and returns the exit status. It sets the time of `BUILD_INFO` to now, or to 1970 after a failure,
 * because the compiler does not touch that file if nothing changed, and updates it even after errors.
 */
function build() {
  const { status, error } = spawnSync('npm', ['run', '--silent', 'build'], {
    cwd: root,
    stdio: ['ignore', 2, 2], // all output goes to stderr, so that stdout stays free for the next command
  })
  if (error) console.error(`cannot run npm: ${error.message}`)
  const time = status === 0 ? new Date() : new Date(0)
  if (existsSync(join(root, BUILD_INFO))) utimesSync(join(root, BUILD_INFO), time, time)
  return status ?? 1
}
