/**
 * Reads the examples of a Markdown page. An example is a code block in the language `sh`, `js` or `ts`.
 *
 * - A command runs on 10.0.0.1, unless it has `--host 10.0.0.N` or the comment `# on 10.0.0.N`. On a line of
 *   its own, that comment holds for the commands below it, and so does `# On every machine`. `# On every node`
 *   means the first three.
 * - A program is saved under the name in its first line, such as `// hello.mjs`, or else as `example.js`.
 * - A block is not run if the line above it is `<!-- not run: the reason -->`.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

export const FIRST_HOST = '10.0.0.1'
export const HOSTS = [1, 2, 3, 4, 5].map((number) => `10.0.0.${number}`)

/** The pages that tell an operator what to type. */
export const RUNBOOKS = [
  'docs/operating/OPERATIONS.md',
  'docs/operating/MONITORING.md',
  'docs/operating/BACKUP.md',
  'docs/operating/UPGRADING.md',
  'docs/operating/SETTINGS.md',
  'docs/operating/CAPACITY.md',
  'docs/operating/SECRET.md',
  'docs/operating/DAMAGED-FILES.md',
  'docs/operating/OUTAGES.md',
  'docs/operating/LARGE-CLUSTERS.md',
  'docs/operating/KUBERNETES.md',
  'docs/operating/SEPARATE-PROCESSES.md',
]

export interface Command {
  readonly host: string
  /** The command on one line, without its comment. */
  readonly text: string
}

export interface Example {
  /** Title of the section (`##`) that contains the example. It is empty above the first section. */
  readonly section: string
  /** The text between the previous example and this one. */
  readonly introduction: string
  readonly language: string
  readonly code: string
  readonly reasonNotRun: string | null
}

const BLOCK = /^ *```(\w*).*\n([\s\S]*?)^ *```$/gm
const PROGRAMS = /^(sh|bash|shell|console|js|javascript|ts|typescript)$/
const COMMENT = /(?:^|\s+)#.*$/

export function examplesOf(page: string): Example[] {
  const markdown = readFileSync(join(import.meta.dirname, '..', '..', page), 'utf8')
  const examples: Example[] = []
  let section = ''
  let from = 0
  for (const { 0: block, 1: language = '', 2: code = '', index } of markdown.matchAll(BLOCK)) {
    if (!PROGRAMS.test(language)) continue
    const introduction = markdown.slice(from, index)
    from = index + block.length
    section = [...introduction.matchAll(/^## (.*)$/gm)].at(-1)?.[1] ?? section
    const reasonNotRun = /<!-- not run: (.+) -->\s*$/.exec(introduction)?.[1] ?? null
    examples.push({ section, introduction, language, code, reasonNotRun })
  }
  return examples
}

/** Returns the first example after `text`, on the given page or in the runbooks. */
export function exampleBelow(text: string, page?: string): Example {
  const pages = page === undefined ? RUNBOOKS : [page]
  const example = pages.flatMap(examplesOf).find(({ introduction }) => introduction.includes(text))
  if (example === undefined) throw new Error(`there is no example below "${text}" in ${pages.join(' or ')}`)
  return example
}

export function commandsOf({ code }: Example): Command[] {
  const commands: Command[] = []
  let current = [FIRST_HOST]
  for (const line of code.replaceAll(/\\\n\s*/g, '').split('\n')) {
    const text = line.replace(COMMENT, '').trim()
    const named = /# on (10\.0\.0\.\d)\b/i.exec(line)?.[1] ?? /--host (10\.0\.0\.\d)\b/.exec(text)?.[1]
    const every = /# on every (machine|node)/i.exec(line)?.[1]
    const hosts =
      named !== undefined
        ? [named]
        : every === undefined
          ? current
          : HOSTS.slice(0, every === 'node' ? 3 : undefined)
    if (text === '') current = hosts
    else commands.push(...hosts.map((host) => ({ host, text })))
  }
  return commands
}

export const fileNameOf = ({ code }: Example): string => /^\/\/ (\S+js)\n/.exec(code)?.[1] ?? 'example.js'

/** Returns the lines that a program prints, according to the comments after its calls of `console.log`. */
export const promisedOutputOf = ({ code }: Example): string =>
  Array.from(code.matchAll(/^console\.log\(.*\) \/\/ (.*\n)/gm), ([, line]) => line).join('')

/** Tells whether a command runs until it is stopped. A reader gives it a terminal of its own. */
export const keepsRunning = (command: string): boolean =>
  /^(CATENARY_JOIN=\S+ )?(npx )?catenary (dev|lab|watch|znode watch|(node|server|coordinator|manager)(?= --))( |$)/.test(
    command,
  )
