// Bundles cli/short-commands.ts, cli/operator-commands.ts and cli/process-commands.ts with what they import.
// Code that is imported on demand, such as that for nats, gets files of its own.
// Usage: node scripts/bundle-commands.mjs

import { readdirSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { build } from 'rolldown'

/** Packages that take long to load, and the code that the bundle has in their place. */
const REPLACED = {
  // It builds tables of Unicode to lay out help pages. Every character of our help is one column wide.
  'string-width': 'export default (text) => text.length',
}

/** One file of CommonJS loads fastest. Between several files, calls are faster in ES modules. */
const ENDINGS = { 'short-commands': 'cjs', 'operator-commands': 'cjs', 'process-commands': 'mjs' }

for (const [name, ending] of Object.entries(ENDINGS))
  await build({
    cwd: join(import.meta.dirname, '..'),
    input: `cli/${name}.ts`,
    platform: 'node',
    external: ['nats', 'cli-table3', 'lmdb', 'msgpackr', 'pino', 'wasmoon-lua5.1'],
    treeshake: { moduleSideEffects: 'no-external' },
    transform: { define: ending === 'cjs' ? { 'import.meta.resolve': 'require.resolve' } : {} },
    plugins: [
      {
        name: 'replace',
        resolveId: (id) => (Object.hasOwn(REPLACED, id) ? id : null),
        load: (id) => REPLACED[id],
        generateBundle() {
          this.emitFile({
            type: 'asset',
            fileName: `${name}.licenses.txt`,
            source: licensesOf([...this.getModuleIds()]),
          })
        },
      },
    ],
    output: {
      dir: 'dist/cli',
      entryFileNames: `[name].${ending}`,
      format: ending === 'cjs' ? 'cjs' : 'esm',
      strict: true,
      chunkFileNames: `${name}-[name].${ending}`,
      comments: false,
    },
  })

function licensesOf(modules) {
  const packages = new Set(
    modules.flatMap((path) => /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? []),
  )
  const textsOf = (folder) =>
    readdirSync(folder)
      .filter((name) => /^licen[cs]e/i.test(name))
      .map((name) => `${basename(folder)}\n\n${readFileSync(join(folder, name), 'utf8')}`)
  return [...packages].sort().flatMap(textsOf).join('\n\n')
}
