/** Finds the command that runs a student's file, and compiles the file where that is needed. */
import { spawnSync } from 'node:child_process'
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { basename, dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { decodeUserText } from '../../../protocol/user-text.ts'
import { NotGradableError } from './contract.ts'

const NODE_COMMAND = [
  process.execPath,
  '--max-old-space-size=1024',
  fileURLToPath(new URL('./module-main.js', import.meta.url)),
]

/**
 * @param directory - an empty directory for the compiler's output.
 * @throws {NotGradableError} the file does not exist, or cannot be compiled.
 */
export function compileSubmissionToCommandLine(file: string, directory: string): readonly string[] {
  const path = resolve(file)
  const found = statSync(path, { throwIfNoEntry: false })
  if (!found?.isFile()) throw new NotGradableError(`there is no file ${file}`)
  if (/\.[mc]?js$/.test(path)) return [...NODE_COMMAND, path]
  if (/\.[mc]?ts$/.test(path)) return [...NODE_COMMAND, compileTypeScript(path, directory)]
  // Without a fixed seed, the order of Python's sets would differ from one grading to the next.
  if (path.endsWith('.py')) return ['env', 'PYTHONHASHSEED=0', 'python3', '-u', '-B', path]
  if (path.endsWith('.go')) return [compileGo(path, directory)]
  const isExecutable = (found.mode & 0o111) !== 0
  if (isExecutable) return [path]
  throw new NotGradableError(`${file} must end in .ts, .js, .py or .go, or be executable (chmod +x)`)
}

function compileGo(path: string, directory: string): string {
  const program = join(directory, 'replica')
  const { error, status, stderr } = spawnSync('go', ['build', '-o', program, path], {
    cwd: dirname(path),
    encoding: 'utf8',
  })
  if (error !== undefined)
    throw new NotGradableError('the command go was not found: install Go, or hand in the compiled program')
  if (status !== 0) throw new NotGradableError(`Go cannot compile it:\n${stderr.trim()}`)
  return program
}

/** Writes the file without its types into `directory`, and returns the path of that script. */
function compileTypeScript(path: string, directory: string): string {
  const script = join(directory, `${basename(path).replace(/\.[mc]?ts$/, '')}.mjs`)
  writeFileSync(script, stripTypeScriptTypes(decodeUserText(readFileSync(path))))
  return script
}
