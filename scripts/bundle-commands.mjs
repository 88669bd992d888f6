// Bundles the commands of a cluster (cli/cluster-commands.ts) and the program behind `startStore` into
// dist/bundle/. Code that is imported on demand, such as each command, gets a chunk of its own.
// Usage: node scripts/bundle-commands.mjs

import { readdirSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { build } from 'rolldown'

await build({
  cwd: join(import.meta.dirname, '..'),
  input: ['cli/bundle-entry.ts', 'launcher/test-store-process.ts'],
  platform: 'node',
  external: ['nats', 'cli-table3', 'lmdb', 'msgpackr', 'pino', 'wasmoon-lua5.1'],
  treeshake: { moduleSideEffects: 'no-external' },
  plugins: [
    {
      name: 'licenses',
      generateBundle() {
        const source = licensesOf([...this.getModuleIds()])
        this.emitFile({ type: 'asset', fileName: 'licenses.txt', source })
      },
    },
  ],
  output: { dir: 'dist/bundle', cleanDir: true, chunkFileNames: '[name].js', comments: { jsdoc: false } },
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
