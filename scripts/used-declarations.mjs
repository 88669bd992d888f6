// Removes the declarations that no public type needs. A public type often shares its file with internal
// functions and schemas, and their imports would pull further files into the package.

import { parseSync } from 'rolldown/utils'

/**
 * Returns each file with only the statements that the entries need. Names are compared across all files, which
 * may keep too much, but never too little.
 *
 * @param {Map<string, string>} files - the text of each declaration file, by its module.
 * @param {Set<string>} entries - the modules that are kept whole.
 * @returns {Map<string, string>}
 */
export function keepUsedDeclarations(files, entries) {
  const statements = new Map([...files].map(([module, text]) => [module, splitStatements(module, text)]))
  const used = new Set()
  const kept = new Set()
  // A kept statement uses further names, so repeat until a pass keeps nothing new.
  for (let count = -1; count !== kept.size;) {
    count = kept.size
    for (const [module, all] of statements)
      for (const statement of all) {
        const { node, names, words } = statement
        if (node.type === 'ImportDeclaration' || kept.has(statement)) continue
        if (!entries.has(module) && names.length > 0 && !names.some((name) => used.has(name))) continue
        kept.add(statement)
        for (const word of words) used.add(word)
        for (const { imported, local } of all.flatMap(importedNames)) if (words.has(local)) used.add(imported)
      }
  }
  return new Map([...statements].map(([module, all]) => [module, print(all, kept)]))
}

/**
 * Returns the statements of a file. Each has its `text`, which begins with the comment above it, the `names`
 * that it declares, and all `words` of its code, which include the names that it uses.
 */
function splitStatements(module, text) {
  const { body } = parseSync(`${module}.d.ts`, text).program
  return body.map((node, i) => {
    if (node.type === 'ExportAllDeclaration')
      throw new Error(`${module}: \`export *\` hides which names are used`)
    const declaration = node.declaration ?? node
    const ids = (declaration.declarations ?? [declaration]).map(({ id }) => id?.name)
    const code = text.slice(node.start, node.end).replace(/\/\*\*.*?\*\//gs, '')
    return {
      node,
      text: text.slice(body[i - 1]?.end ?? 0, node.end),
      names: declaration.kind === 'global' ? [] : ids.filter((name) => name !== undefined),
      words: new Set(code.match(/[\w$]+/g)),
    }
  })
}

function importedNames({ node }) {
  if (node.type !== 'ImportDeclaration') return []
  return node.specifiers.map(({ imported, local }) => ({ imported: imported?.name, local: local.name }))
}

/** Returns the text of a file: its kept statements, and the imports that they use. */
function print(statements, kept) {
  const words = new Set(statements.filter((one) => kept.has(one)).flatMap((one) => [...one.words]))
  const texts = statements.map((statement) => {
    if (statement.node.type !== 'ImportDeclaration') return kept.has(statement) ? statement.text : ''
    const names = importedNames(statement).filter(({ local }) => words.has(local))
    if (names.length === 0) return ''
    if (names.some(({ imported }) => imported === undefined)) return statement.text
    const list = names.map(({ imported, local }) => (imported === local ? local : `${imported} as ${local}`))
    return `\nimport { ${list.join(', ')} } from '${statement.node.source.value}';`
  })
  return `${texts.join('').trimStart()}\nexport {};\n`
}
