/** Finds the command that runs a student's file, and compiles the file where that is needed. */
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import * as nodeModule from 'node:module'
import { basename, dirname, join, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { NotGradableError } from './contract.ts'

type StripTypes = (text: string) => string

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
  const { stripTypeScriptTypes } = nodeModule as { readonly stripTypeScriptTypes?: StripTypes }
  const script = join(directory, `${basename(path).replace(/\.[mc]?ts$/, '')}.mjs`)
  const source =
    stripTypeScriptTypes === undefined
      ? stripTypesWithCompiler(path, directory)
      : stripTypeScriptTypes(readFileSync(path, 'utf8'))
  writeFileSync(script, source)
  return script
}

/** An older Node cannot remove types itself, so a compiler on this machine does it. Returns the JavaScript. */
function stripTypesWithCompiler(path: string, directory: string): string {
  const compiler = findTypeScriptCompiler(path)
  if (compiler === null)
    throw new NotGradableError(
      `this Node (${process.version}) reads no TypeScript. Either install it beside the file (npm install typescript), or use Node 22.18 or newer, or give a .js file`,
    )
  const args = [
    '--outDir',
    directory,
    '--target',
    'es2022',
    '--module',
    'es2022',
    '--skipLibCheck',
    '--noResolve',
  ]
  const run = (extraArgs: readonly string[]) =>
    spawnSync(process.execPath, [compiler, path, ...args, '--moduleResolution', 'bundler', ...extraArgs], {
      encoding: 'utf8',
    })
  const findOutputFile = () => readdirSync(directory).find((name) => /\.[mc]?js$/.test(name))
  let { stdout } = run(['--noCheck', '--ignoreConfig'])
  // If the compiler produced no output file, try again without the extra options. TypeScript before version 6
  // does not know `--ignoreConfig`, and does not need it.
  if (findOutputFile() === undefined) stdout = run([]).stdout
  const outputFile = findOutputFile()
  // The compiler emits a script even if the file has syntax errors. So search its messages for the codes of
  // syntax errors, TS1000 to TS1999. Type errors do not matter here.
  const hasSyntaxError = /error TS1\d{3}:/.test(stdout)
  if (outputFile === undefined || hasSyntaxError)
    throw new NotGradableError(`TypeScript cannot read it:\n${stdout.trim()}`)
  return readFileSync(join(directory, outputFile), 'utf8')
}

/**
 * Looks for the compiler beside the file, in the current folder, and where the grader itself is installed.
 */
function findTypeScriptCompiler(path: string): string | null {
  // `createRequire` searches from the folder of a file, which need not exist.
  const inCurrentFolder = pathToFileURL(join(process.cwd(), 'placeholder.js')).href
  for (const from of [pathToFileURL(path).href, inCurrentFolder, import.meta.url]) {
    try {
      const found = nodeModule.createRequire(from).resolve('typescript/package.json')
      const compiler = join(found, '..', 'bin', 'tsc')
      if (existsSync(compiler)) return compiler
    } catch {
      // The compiler is not installed there.
    }
  }
  return null
}
