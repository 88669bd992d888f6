import {
  copyFileSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { marksIn } from './anchors.ts'
import type { Mutant } from './mutants.ts'
import { mutated } from './mutate.ts'

/**
 * Creates builds for mutation testing, each without one safety rule. Such a build has one patched file, and
 * hard links to all other files.
 */
export class Workshop {
  /** The folder of the builds. */
  readonly root = mkdtempSync(join(tmpdir(), 'catenary-mutants-'))
  readonly #unchanged = join(this.root, 'unchanged')
  readonly #files: readonly string[]
  readonly #marks: ReturnType<typeof marksIn>

  /** @param project - a checkout whose `dist/` is up to date. Nothing in it is changed. */
  constructor(project: string) {
    const dist = join(project, 'dist')
    this.#marks = marksIn(project)
    this.#files = readdirSync(dist, { recursive: true, encoding: 'utf8' }).filter((file) =>
      /\.(js|html)$/.test(file),
    )
    this.#fill(this.#unchanged, dist, copyFileSync)
    copyFileSync(join(project, 'package.json'), join(this.root, 'package.json'))
    symlinkSync(join(project, 'node_modules'), join(this.root, 'node_modules'))
  }

  /**
   * Builds the project without the mutant's safety rule, and returns the path of that build's `catenary`
   * program.
   */
  build(mutant: Mutant): string {
    const mark = this.#marks.find(({ name }) => name === mutant.name)
    if (mark === undefined) throw new Error(`no source has a line "// Mutant: ${mutant.name}"`)
    const out = join(this.root, mutant.name)
    this.#fill(out, this.#unchanged, linkSync)
    const path = join(out, mark.file.replace(/ts$/, 'js'))
    const code = mutated(mutant, path, readFileSync(path, 'utf8'), 'withoutRule')
    rmSync(path) // Remove the hard link first. Writing through it would change the file in all builds.
    writeFileSync(path, code + loaderOf(mutant, join(out, 'workbench', 'sim', 'broken', 'rules.js')))
    return join(out, 'cli', 'bundle-entry.js') // main.js would load the bundle, which is not patched
  }

  #fill(to: string, from: string, add: (from: string, to: string) => void): void {
    for (const folder of new Set(this.#files.map(dirname))) mkdirSync(join(to, folder), { recursive: true })
    for (const file of this.#files) add(join(from, file), join(to, file))
  }

  /** Removes all builds. */
  close(): void {
    rmSync(this.root, { recursive: true, force: true })
  }
}

/**
 * Returns the code that is appended to a patched file. It defines `withoutRule`, which loads the mutant's
 * replacement function at its first call. A static import would form a cycle, because the table of mutants
 * imports the patched code.
 */
const loaderOf = ({ name }: Mutant, table: string) => `
import { createRequire as requireForMutant } from 'node:module'
var changeOfMutant
function withoutRule(...given) {
  changeOfMutant ??= requireForMutant(import.meta.url)(${JSON.stringify(table)}).ALL_BREAKABLE_RULES['${name}'].mutant.change
  return changeOfMutant(...given)
}
`
