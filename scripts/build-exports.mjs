// Builds the files that the `exports` of a package name, after the compiler has written the declarations.
// - Code: `.mjs` files, and `.cjs` files because Jest cannot load ES modules by default.
// - Types: they are published once, as `.d.cts` files. The `.d.mts` file of each entry exports them again.
// Usage, in the folder of the package: node scripts/build-exports.mjs

import { readFileSync, writeFileSync } from 'node:fs'
import { basename, dirname, isAbsolute, join, relative } from 'node:path'
import { build } from 'rolldown'
import { keepUsedDeclarations } from './used-declarations.mjs'

const SOURCES = join(import.meta.dirname, '..')
const RELATIVE_IMPORT = /((?:from |import\()['"])(\.[^'"]*)\.[jt]s(?=['"])/g

/** The entries as paths without an extension, such as `client/index`. */
const entries = Object.values(JSON.parse(readFileSync('package.json', 'utf8')).exports)
  .filter((entry) => entry.import !== undefined)
  .map((entry) => relative('dist', entry.import.default).replace(/\.mjs$/, ''))

await buildCode('cjs', 'cjs')
await buildCode('esm', 'mjs')
buildTypes()

function buildCode(format, extension) {
  return build({
    input: Object.fromEntries(entries.map((entry) => [entry, join(SOURCES, `${entry}.ts`)])),
    platform: 'node',
    external: (specifier) => !specifier.startsWith('.') && !isAbsolute(specifier),
    transform: { define: { 'import.meta.isCommonJs': String(format === 'cjs') } },
    experimental: { attachDebugInfo: 'none' },
    output: {
      format,
      dir: 'dist',
      entryFileNames: `[name].${extension}`,
      chunkFileNames: `shared/[name].${extension}`,
      comments: false,
      // Shorter statements keep the package small. Names and lines stay, so a stack trace is still readable.
      minify: {
        compress: { keepNames: { function: true, class: true } },
        mangle: false,
        codegen: { removeWhitespace: false },
      },
    },
  })
}

function buildTypes() {
  const roots = new Set(entries.map((entry) => join('dist', entry)))
  for (const entry of roots) writeFileSync(`${entry}.d.mts`, `export * from './${basename(entry)}.cjs'\n`)
  const all = followImports(roots, (module) => readFileSync(`${module}.d.ts`, 'utf8'))
  const used = keepUsedDeclarations(all, roots)
  for (const [module, text] of followImports(roots, (module) => used.get(module))) {
    // `#private` would make the compiler take the copies of a class for different types. An application
    // could then not pass a `Client` of `catenary/testing` to code that imports `catenary-client`.
    const types = text.replace(/^ *#private;\n/gm, '')
    // Tabs, as in the code, keep the package smaller than the compiler's four spaces.
    const indented = types.replace(/^(?: {4})+/gm, (spaces) => '\t'.repeat(spaces.length / 4))
    writeFileSync(`${module}.d.cts`, indented.replace(RELATIVE_IMPORT, '$1$2.cjs'))
  }
}

/** Returns the text of the roots, and of every module that they import directly or indirectly. */
function followImports(roots, read) {
  const modules = new Set(roots)
  const texts = new Map()
  for (const module of modules) {
    const text = read(module)
    texts.set(module, text)
    for (const [, , imported] of text.matchAll(RELATIVE_IMPORT)) modules.add(join(dirname(module), imported))
  }
  return texts
}
