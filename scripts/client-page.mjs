// Writes CLIENT-API.md and the pages in api/, the reference of everything that the package exports. It reads the
// declarations in dist/, which have the docstrings and no internal members.
// Usage: npm run docs, or node scripts/client-page.mjs FOLDER

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { parseSync } from 'rolldown/utils'

const ROOT = join(import.meta.dirname, '..')
const INTRODUCTION = `# Client reference

This reference is generated from the docstrings by \`npm run docs\`. For a first look, read
[the client's README](../../client/README.md). See also [events and tracing](CLIENT-EVENTS.md),
[the error codes](ERRORS.md) and [the recipes](RECIPES.md).

The package \`catenary-client\` has the same entries as \`catenary\`, except \`testing\`.`

/**
 * `entry` is a key of `exports` in package.json. A page has the exports of its entry that match `names`. The
 * page without `names` has the entry's other exports.
 */
const PAGES = [
  {
    file: 'connecting.md',
    title: 'Connecting',
    entry: '.',
    names: /^(connect$|Connect|Tls|ReadPolicy)|Limits$/,
  },
  { file: 'client.md', title: 'The client', entry: '.', names: /^Client$/ },
  { file: 'options.md', title: 'Options and results', entry: '.' },
  {
    file: 'views.md',
    title: 'Views, hashes and locks',
    entry: '.',
    names: /^(View|Codec|Entry|Replace|Row|Hash|Field|Lock)/,
  },
  { file: 'mirrors.md', title: 'Watches and mirrors', entry: '.', names: /^(Watch|Change|Mirror)/ },
  { file: 'errors.md', title: 'Errors and events', entry: '.', names: /error|events?$|^OperationMessage$/i },
  { file: 'coordinator.md', title: 'The coordinator client', entry: './coordinator' },
  { file: 'recipes.md', title: 'Recipes', entry: './recipes' },
  { file: 'openfeature.md', title: 'The OpenFeature provider', entry: './openfeature' },
  { file: 'testing.md', title: 'A store for tests', entry: './testing' },
]

/** Within a page, functions come first, then constants and whatever has methods, and then plain types. */
const RANK = { function: 0, object: 1, plainType: 2 }
const RANK_BY_NODE_TYPE = {
  TSDeclareFunction: RANK.function,
  ClassDeclaration: RANK.object,
  VariableDeclaration: RANK.object,
}
const rankOf = (item) =>
  RANK_BY_NODE_TYPE[item.node.type] ?? (methodsOf(item).length > 0 ? RANK.object : RANK.plainType)
const compareItems = (a, b) => rankOf(a) - rankOf(b) || methodsOf(b).length - methodsOf(a).length
/** A class or interface with more methods gets a line of links to them. */
const METHODS_WITHOUT_INDEX_MAX = 3

const folder = process.argv[2] ?? join(ROOT, 'docs/using')
const { exports } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
const entries = Object.keys(exports).filter((path) => exports[path].import !== undefined)
/**
 * One item for each export, with its `entry` and `page`, its syntax `node`, its docstring `doc`, and the `file`
 * that declares it. Two entries may export different things under one name.
 */
const items = entries.flatMap((entry) =>
  exportsOf(join(ROOT, exports[entry].import.default))
    .sort(compareItems)
    .map((item) => ({ entry, page: choosePage(entry, item.name), ...item })),
)

mkdirSync(join(folder, 'api'), { recursive: true })
const contents = ['| Page | Import from | Main exports |', '| --- | --- | --- |']
for (const page of PAGES) {
  const module = `\`catenary${page.entry.slice(1)}\``
  const own = items.filter((item) => item.page === page)
  const main = new Set(own.filter((item) => rankOf(item) < RANK.plainType).map(({ name }) => `\`${name}\``))
  contents.push(`| [${page.title}](api/${page.file}) | ${module} | ${[...main].join(', ')} |`)
  writePage(`api/${page.file}`, [
    `# ${page.title}`,
    `Import these names from ${module}. This page is part of [the client reference](../CLIENT-API.md), which \`npm run docs\` generates.`,
    ...own.flatMap((item, i) => [own[i - 1]?.name === item.name ? '' : `## ${item.name}`, ...describe(item)]),
  ])
}
writePage('CLIENT-API.md', [INTRODUCTION, contents.join('\n')])

function choosePage(entry, name) {
  const pages = PAGES.filter((page) => page.entry === entry)
  const page = pages.find(({ names }) => names?.test(name)) ?? pages.find(({ names }) => names === undefined)
  if (page === undefined) throw new Error(`the entry ${entry} has no page: add one to PAGES`)
  return page
}

function writePage(path, blocks) {
  writeFileSync(join(folder, path), `${blocks.filter((block) => block !== '').join('\n\n')}\n`)
}

/** Returns the declarations that a module exports, also those of other modules. Each overload is one. */
function exportsOf(module) {
  const path = module.replace(/\.m?[jt]s$/, '.d.ts')
  const source = readFileSync(path, 'utf8')
  const { program, comments } = parseSync(path, source)
  const file = {
    textOf: (node) => source.slice(node.start, node.end),
    docOf: (node) =>
      comments.find(({ end }) => end <= node.start && source.slice(end, node.start).trim() === '')?.value ??
      '',
  }
  return program.body.flatMap((statement) => {
    if (statement.type !== 'ExportNamedDeclaration') return []
    const { declaration: node, source: from, specifiers } = statement
    if (node !== null)
      return [{ name: (node.declarations?.[0] ?? node).id.name, node, doc: file.docOf(statement), file }]
    if (from === null) return []
    const theirs = exportsOf(join(dirname(path), from.value))
    return specifiers.flatMap(({ local }) => theirs.filter(({ name }) => name === local.name))
  })
}

function membersOf({ node }) {
  const hasMembers = node.type === 'ClassDeclaration' || node.type === 'TSInterfaceDeclaration'
  return hasMembers ? node.body.body.filter((member) => member.key?.type !== 'PrivateIdentifier') : []
}

function methodsOf(item) {
  return membersOf(item).filter((member) => member.kind === 'method')
}

/** Returns the Markdown blocks of one declaration. */
function describe(item) {
  const { name, node, doc, file } = item
  if (node.type !== 'ClassDeclaration' && node.type !== 'TSInterfaceDeclaration') {
    // The type of a constant table repeats all its rows, so only its docstring is printed.
    const isTable = node.declarations?.[0].id.typeAnnotation?.typeAnnotation.type === 'TSTypeLiteral'
    return isTable ? prose(doc) : describeSignature(file.textOf(node), doc, item)
  }
  const parents = node.superClass ? [node.superClass] : (node.extends ?? [])
  const fields = membersOf(item).filter(({ kind }) => kind !== 'method' && kind !== 'constructor')
  const titleOf = (method) =>
    method.computed ? `${name}[${file.textOf(method.key)}]` : `${name}.${method.key.name}`
  const methods = new Set(
    methodsOf(item).map((method) => `[\`${file.textOf(method.key)}\`](#${anchorOf(titleOf(method))})`),
  )
  return [
    ...prose(doc),
    parents.length === 0
      ? ''
      : `It extends ${parents.map((parent) => linkTo(file.textOf(parent), item.entry)).join(', ')}.`,
    fields.map((field) => fieldLine(file.textOf(field), file.docOf(field), item)).join('\n'),
    methods.size > METHODS_WITHOUT_INDEX_MAX ? `Methods: ${[...methods].join(', ')}.` : '',
    ...methodsOf(item).flatMap((method, i, all) => [
      i > 0 && titleOf(all[i - 1]) === titleOf(method) ? '' : `### ${titleOf(method)}`,
      ...describeSignature(file.textOf(method), file.docOf(method), item),
    ]),
  ]
}

/** Returns a signature, its docstring, and links to the types that it names. */
function describeSignature(signature, doc, owner) {
  const text = signature.replace(/^declare |;$/gm, '').replaceAll('    ', '  ')
  return [codeBlock(text), ...prose(doc), seeAlso(signature, owner)]
}

/** Returns the bullet point that describes one field. */
function fieldLine(signature, doc, owner) {
  const text = signature
    .replace(/\/\*\*.*?\*\/|readonly (?=\w+\??:)|;$/gs, '')
    .replace(/^get (\w+)\(\)/, '$1')
    .replace(/\s+/g, ' ')
  const description = `${prose(doc).join('\n\n')} ${seeAlso(signature, owner)}`.trim()
  return `- \`${text}\`${description === '' ? '' : `: ${description.replace(/\n(?=.)/g, '\n  ')}`}`
}

/** Returns links to the exported types in a signature, except its owner and the very frequent `Bytes`. */
function seeAlso(signature, owner) {
  const named = new Set(signature.replace(/\/\*\*.*?\*\//gs, '').match(/\b[A-Z]\w+/g))
  const types = [...named].filter(
    (name) => name !== owner.name && name !== 'Bytes' && items.some((item) => item.name === name),
  )
  return types.length === 0 ? '' : `See ${types.map((name) => linkTo(name, owner.entry)).join(', ')}.`
}

/** Converts a docstring to Markdown blocks. */
function prose(doc) {
  const text = doc.replace(/^[ \t]*\* ?/gm, '').trim()
  return text.split(/(?<!\S)(?=@\w)/).map((part) => {
    const [, tag, rest] = /^(?:@(\w+))?\s*(.*?)\s*$/s.exec(part)
    if (tag === undefined) return rest.replace(/docs\/(\w+)\/([\w-]+\.md)/g, '[$2](../../$1/$2)')
    if (tag === 'example') return codeBlock(rest)
    if (tag === 'param') return rest.replace(/^(\S+) - /, '`$1`: ')
    if (tag === 'returns') return `**Returns** ${rest}`
    if (tag === 'throws') return `**Throws** ${rest.replace(/^\{(\w+)\}/, (_, name) => linkTo(name))}`
    throw new Error(`a docstring has the unknown tag @${tag}: ${text}`)
  })
}

function codeBlock(text) {
  return `\`\`\`ts\n${text}\n\`\`\``
}

/** Links to an export, preferably to that of `entry`. */
function linkTo(name, entry) {
  const named = items.filter((item) => item.name === name)
  const target = named.find((item) => item.entry === entry) ?? named[0]
  return target === undefined ? `\`${name}\`` : `[\`${name}\`](${target.page.file}#${anchorOf(name)})`
}

function anchorOf(heading) {
  return heading
    .toLowerCase()
    .replace(/[^\w ]/g, '')
    .replaceAll(' ', '-')
}
