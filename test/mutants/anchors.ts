/**
 * Finds the code that enforces a safety rule, so that a mutation test can remove it. Such code has a line
 * `// Mutant: name` above it.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type ESTree, parseSync } from 'rolldown/utils'

/** The folders of the code that is deployed. */
const FOLDERS = [
  ...'chain client coordinator protocol runtime server storage transport'.split(' '),
  'workbench/protocols',
  'workbench/sim/server', // the simulated store checks its rows in place of the checksums
]

const MARK = /\/\/ Mutant: (.*)/g
const namesIn = (mark: RegExpMatchArray) => mark[1]?.split(', ') ?? []

/** Returns the name and file of every `// Mutant: name` comment in a checkout. */
export function marksIn(project: string): { readonly name: string; readonly file: string }[] {
  return FOLDERS.flatMap((folder) =>
    readdirSync(join(project, folder), { recursive: true, encoding: 'utf8' }).map((path) =>
      join(folder, path),
    ),
  )
    .filter((file) => file.endsWith('.ts') && !file.endsWith('.d.ts') && !file.includes('node_modules'))
    .flatMap((file) =>
      [...readFileSync(join(project, file), 'utf8').matchAll(MARK)]
        .flatMap(namesIn)
        .map((name) => ({ name, file })),
    )
}

/**
 * Returns the code that a `// Mutant: name` comment marks: the largest syntax node that begins after it.
 */
export function anchorOf(name: string, file: string, source: string): ESTree.Node {
  const mark = [...source.matchAll(MARK)].find((each) => namesIn(each).includes(name))
  if (mark === undefined) throw new Error(`${file} has no line "// Mutant: ${name}"`)
  const { program, comments } = parseSync(file, source)
  let start = mark.index
  for (const comment of comments)
    if (comment.start === start) start = comment.end + source.slice(comment.end).search(/\S/)
  const anchor = nodeAt(start, program.body)
  if (anchor === null) throw new Error(`${file}: no code follows the line "// Mutant: ${name}"`)
  return anchor
}

function nodeAt(start: number, tree: unknown): ESTree.Node | null {
  if (typeof tree !== 'object' || tree === null) return null
  if ('type' in tree && 'start' in tree && tree.start === start) return tree as ESTree.Node
  for (const child of Object.values(tree)) {
    const node = nodeAt(start, child)
    if (node !== null) return node
  }
  return null
}
