// Checks the documentation's links into the code: the linked file must still define the name in the link's
// text.
// Usage: node scripts/check-named-code.mjs [--root <folder>]

import { existsSync } from 'node:fs'
import { join, posix } from 'node:path'
import { filesBelow, readArguments, readSource, report } from './source-files.mjs'

/** Matches a link such as [`onWrite`](../chain/write-path.ts). */
const NAMED = /\[`([#\w$]+)`\]\(([^)\s]+\.(?:ts|tsx|mjs))\)/g

const { root } = readArguments()
/** @type {{ path: string, line: number, what: string }[]} */
const offences = []
let count = 0

for (const path of filesBelow({ root, matches: /\.md$/ }))
  readSource(root, path)
    .split('\n')
    .forEach((text, i) => {
      for (const [, name, link] of text.matchAll(NAMED)) checkName(path, i + 1, name, link)
    })
report({ name: 'named code', checked: `${count} links`, offences })

function checkName(path, line, name, link) {
  count++
  const file = posix.join(posix.dirname(path), link)
  if (!existsSync(join(root, file))) offences.push({ path, line, what: `${file} does not exist` })
  else if (!defines(readSource(root, file), name))
    offences.push({
      path,
      line,
      what: `${file} no longer defines ${name}: name what has taken its place`,
    })
}

/** Whether a file declares this name at its top level or as a member of a class. Calls do not count. */
function defines(source, name) {
  const escaped = name.replace(/[$#]/g, '\\$&')
  const declared = `^(?:export )?(?:abstract |async )?(?:function\\*?|class|const|interface|type) ${escaped}\\b`
  const modifiers = '(?:(?:async|get|set|static|override|protected|readonly) |\\*)*'
  const parametersOnOwnLines = '\\(\\n(?:    .*\\n)+  \\).* \\{$'
  const member = `^  ${modifiers}${escaped}(?: = |[(<].*[{(]$|${parametersOnOwnLines})`
  return new RegExp(`${declared}|${member}`, 'm').test(source)
}
