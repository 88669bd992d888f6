// Checks that four things agree: the table of invariants, their documentation page, the code that asserts
// them, and the tests that name them.
// Usage: node scripts/check-invariants.mjs [--root <folder>]

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { filesBelow, readArguments, readSource, report, SOURCE_FOLDERS } from './source-files.mjs'
import { syntaxOf } from './syntax.mjs'

const TABLE = 'protocol/invariants.ts'
const PAGE = 'docs/internals/INVARIANTS.md'

const { root } = readArguments()
/** @type {{ path: string, line: number, what: string }[]} */
const offences = []

const table = readTable()
if (table !== null) {
  checkPage(table)
  checkAsserted(table)
  checkTested(table)
}
report({ name: 'invariants', checked: `${table?.size ?? 0} names`, offences })

/** Reads the `INVARIANTS` object literal. Returns the statement and the line of each invariant, by name. */
function readTable() {
  if (!existsSync(join(root, TABLE)))
    return offendAsMissing(TABLE, 'there is no such file; it exports the table INVARIANTS')
  const { visit, lineOf } = syntaxOf(TABLE, readSource(root, TABLE))
  let literal
  visit({
    VariableDeclarator({ id, init }) {
      if (id.name === 'INVARIANTS') literal = init?.expression ?? init // unwraps the `as const`
    },
  })
  if (literal?.type !== 'ObjectExpression') return offendAsMissing(TABLE, 'found no `INVARIANTS = {`')
  const entries = new Map()
  for (const { key, value } of literal.properties) {
    const [name, statement, line] = [key.name ?? key.value, textOf(value), lineOf(key)]
    if (statement === null) {
      offend(TABLE, line, `after ${name} expected a colon and a plain string, the statement`)
      return null
    }
    entries.set(name, { statement, line })
  }
  return entries
}

/** The value of a string literal, or of several that are joined with `+`. Null for anything else. */
function textOf({ type, value, left, right }) {
  if (type === 'Literal' && typeof value === 'string') return value
  if (type !== 'BinaryExpression') return null
  const [start, end] = [textOf(left), textOf(right)]
  return start === null || end === null ? null : start + end
}

function checkPage(invariants) {
  if (!existsSync(join(root, PAGE))) {
    return offendAsMissing(
      PAGE,
      `there is no such file; it needs a section "## Name" for each of: ${[...invariants.keys()].join(', ')}`,
    )
  }
  const sections = readSections(readSource(root, PAGE))
  for (const [name, { statement, line }] of invariants) {
    const section = sections.find((candidate) => candidate.name === name)
    if (section === undefined) {
      offend(TABLE, line, `${name} has no section in ${PAGE}; add "## ${name}" that opens with: ${statement}`)
    } else if (normalized(section.opening) !== normalized(statement)) {
      const shown = section.opening === '' ? 'nothing' : `"${section.opening}"`
      offend(PAGE, section.line, `${name} opens with ${shown}, but ${TABLE} says "${statement}"`)
    }
  }
  const seen = new Set()
  for (const section of sections) {
    if (!invariants.has(section.name))
      offend(PAGE, section.line, `"${section.name}" is not a name in ${TABLE}`)
    if (seen.has(section.name)) offend(PAGE, section.line, `${section.name} has a second section`)
    seen.add(section.name)
    for (const { path, line } of section.mentions) {
      if (!existsSync(join(root, path)))
        offend(PAGE, line, `${section.name} mentions ${path}, which does not exist`)
    }
  }
}

/** Returns the page's `##` sections: name, first paragraph (`opening`), and the files named in backticks. */
function readSections(markdown) {
  const sections = []
  const mention = new RegExp(`\`((?:${[...SOURCE_FOLDERS, 'test'].join('|')})/[\\w./-]+\\.\\w+)\``, 'g')
  let isInCodeBlock = false
  markdown.split('\n').forEach((text, i) => {
    if (text.startsWith('```')) isInCodeBlock = !isInCodeBlock
    if (isInCodeBlock) return
    const heading = /^##\s+(.*?)\s*$/.exec(text)
    if (heading !== null) {
      sections.push({ name: heading[1], line: i + 1, opening: '', hasOpeningEnded: false, mentions: [] })
      return
    }
    const section = sections.at(-1)
    if (section === undefined) return
    if (text.trim() === '') section.hasOpeningEnded ||= section.opening !== ''
    else if (!section.hasOpeningEnded) section.opening = `${section.opening} ${text.trim()}`.trim()
    for (const [, path] of text.matchAll(mention)) section.mentions.push({ path, line: i + 1 })
  })
  return sections
}

/**
 * Rewrites a paragraph of the documentation page so that it can be compared with a statement in `INVARIANTS`.
 * It removes Markdown, the label "Statement:", the initial capital and the full stop.
 */
function normalized(text) {
  const plain = text
    .replace(/^>\s*/, '')
    .replace(/ > /g, ' ')
    .replace(/[*_`]/g, '')
    .replace(/^Statement[:.]\s*/i, '')
  const oneLine = plain.replace(/\s+/g, ' ').trim().replace(/\.$/, '')
  return oneLine.charAt(0).toLowerCase() + oneLine.slice(1)
}

/**
 * Checks that each invariant is asserted somewhere: its name must occur in the code as a string, as in
 * `invariant('Name', ...)`. A name in a comment does not count.
 */
function checkAsserted(invariants) {
  const literals = new Set()
  for (const folder of SOURCE_FOLDERS) {
    for (const path of filesBelow({ root, folder, matches: /\.ts$/ })) {
      if (path === TABLE) continue
      syntaxOf(path, readSource(root, path)).visit({ Literal: ({ value }) => literals.add(value) })
    }
  }
  for (const [name, { line }] of invariants) {
    if (!literals.has(name))
      offend(
        TABLE,
        line,
        `${name} is asserted nowhere; expected '${name}' in code of ${SOURCE_FOLDERS.join(', ')}`,
      )
  }
}

function checkTested(invariants) {
  const named = new Set()
  for (const path of filesBelow({ root, folder: 'test', matches: /\.(test\.ts|txt)$/ })) {
    for (const [word] of readSource(root, path).matchAll(/\b[A-Z]\w+/g)) named.add(word)
  }
  for (const [name, { line }] of invariants) {
    if (!named.has(name))
      offend(TABLE, line, `${name} is named by no test; expected it in a test/**/*.test.ts or a scenario`)
  }
}

/** Records that a file or its table is missing. Returns null, which the caller passes on. */
function offendAsMissing(path, what) {
  offend(path, 1, what)
  return null
}

function offend(path, line, what) {
  offences.push({ path, line, what })
}
