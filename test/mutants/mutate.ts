import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Mutant } from './mutants.ts'

const SOURCES = [
  'protocol',
  'chain',
  'coordinator',
  'transport',
  'client',
  'runtime',
  'server',
  'redis',
  'replication',
  'sim',
  'compare',
  'learn',
  'cli',
]
const SETTINGS = ['package.json', 'tsconfig.json', 'tsconfig.build.json']

/**
 * Applies the mutant's edit to the source. @throws where the text is not there exactly once: the edit is out
 * of date.
 */
export function edited(source: string, { name, file, find, replace }: Mutant): string {
  const places = source.split(find).length - 1
  if (places !== 1)
    throw new Error(
      `mutant ${name}: its text occurs ${places} times in ${file}, not once; correct it in sim/broken`,
    )
  return source.replace(find, () => replace)
}

/** A copy of the project, compiled without type checks, in which rules can be left out. */
export class Workshop {
  /** The folder of the copy. */
  readonly root: string
  readonly #project: string

  /** @param project - the checkout. Nothing in it is changed. */
  constructor(project: string) {
    this.#project = project
    this.root = mkdtempSync(join(tmpdir(), 'catenary-mutants-'))
    for (const folder of SOURCES) cpSync(join(project, folder), join(this.root, folder), { recursive: true })
    for (const file of SETTINGS) cpSync(join(project, file), join(this.root, file))
    symlinkSync(join(project, 'node_modules'), join(this.root, 'node_modules'))
  }

  /** Builds the command line of the project with this mutant, or without any. */
  build(mutant: Mutant | null): string {
    const unchanged = join(this.root, 'built', 'unchanged')
    if (!existsSync(unchanged)) {
      this.#compile('tsconfig.build.json', unchanged)
      this.#addPage(unchanged)
    }
    if (mutant === null) return join(unchanged, 'cli', 'main.js')
    const out = join(this.root, 'built', mutant.name)
    cpSync(unchanged, out, { recursive: true })
    const path = join(this.root, mutant.file)
    const source = readFileSync(path, 'utf8')
    writeFileSync(path, edited(source, mutant))
    try {
      // Everything else is as it was, and types are not checked: no other file is needed.
      const only = {
        extends: './tsconfig.build.json',
        include: [],
        files: [mutant.file],
        compilerOptions: { noResolve: true },
      }
      writeFileSync(join(this.root, 'tsconfig.mutant.json'), JSON.stringify(only))
      this.#compile('tsconfig.mutant.json', out)
    } finally {
      writeFileSync(path, source)
    }
    return join(out, 'cli', 'main.js')
  }

  #compile(settings: string, out: string): void {
    const compiler = join(this.#project, 'node_modules', '.bin', 'tsc')
    const plain = ['--noCheck', '--incremental', 'false', '--declaration', 'false', '--sourceMap', 'false']
    execFileSync(compiler, ['-p', settings, ...plain, '--outDir', out], { cwd: this.root })
  }

  /** Adds the page that `sim --out` and `check --html` fill, which the compiler does not make. */
  #addPage(out: string): void {
    const page = join('verdict-page', 'index.html')
    const built = join(this.#project, 'dist', page)
    if (existsSync(built)) cpSync(built, join(out, page))
  }

  /** Removes the copy and everything that was built in it. */
  close(): void {
    rmSync(this.root, { recursive: true, force: true })
  }
}
