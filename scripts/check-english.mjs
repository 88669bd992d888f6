// Keeps comments readable: no line of a comment is wider than code may be, and no comment begins with words
// that leave its sentence without a subject. Code and documents say "no longer" for what has ended.
// Usage: node scripts/check-english.mjs [--root <folder>] [<folder or file>...]   (default: every file)

import { filesBelow, readArguments, readSource, report } from './source-files.mjs'
import { syntaxOf } from './syntax.mjs'

const COLUMNS_MAX = 110

/** What follows one of these words is half a sentence, and only its author knows the other half. */
const NEVER_FIRST =
  /^(also|and|as|but|by|for|he|nor|of|she|so|than|to|who|whoever|whom|whomever|whose|with|without)\b/i

/** A comment that begins like this can only be understood after another one. */
const THE_SAME = /^\/[/*][\s*]*The same\b/

/** The phrase may be broken over two lines of a comment. */
const ANY_MORE = /\bany[\s*/]*more\b/gi

const TEXTS = /\.(ts|tsx|mjs|js|css|md)$/

const { root, places } = readArguments()
/** @type {{ path: string, line: number, what: string }[]} */
const offences = []
const paths = (places.length > 0 ? places : ['']).flatMap((place) =>
  TEXTS.test(place) ? [place] : filesBelow({ root, folder: place.replace(/\/$/, ''), matches: TEXTS }),
)
for (const path of paths) checkFile(path, readSource(root, path))
report({ name: 'english', checked: `${paths.length} files`, offences })

function checkFile(path, source) {
  for (const { index } of source.matchAll(ANY_MORE))
    offend(path, lineAt(source, index), 'write "no longer", or "nothing more"')
  if (path.endsWith('.md')) return
  const lines = source.split('\n')
  for (const { text, line } of commentsOf(path, source)) {
    text.split('\n').forEach((_, i) => {
      const columns = [...lines[line - 1 + i]].length
      // A directive to the linter has to stay on one line.
      if (columns > COLUMNS_MAX && !text.includes('biome-ignore'))
        offend(path, line + i, `a comment of ${columns} columns; ${COLUMNS_MAX} is the limit`)
    })
    const continues = text.startsWith('//') && /^\s*\/\//.test(lines[line - 2] ?? '')
    if (THE_SAME.test(text) && !continues) offend(path, line, 'a comment begins with "The same": say what')
    const first = /^\/\*\*[\s*]*(\S+)/.exec(text)?.[1] ?? ''
    if (NEVER_FIRST.test(first))
      offend(path, line, `a doc comment begins with "${first}": say first what the thing is or does`)
  }
}

/** A style sheet is no code, but its comments look the same. */
function commentsOf(path, source) {
  if (!path.endsWith('.css')) return syntaxOf(path, source).comments
  return [...source.matchAll(/\/\*.*?\*\//gs)].map(({ 0: text, index }) => ({
    text,
    line: lineAt(source, index),
  }))
}

function lineAt(source, index) {
  return source.slice(0, index).split('\n').length
}

function offend(path, line, what) {
  offences.push({ path, line, what })
}
