// Bundles `catenary` and the programs that it starts into dist/bundle/. Code that is imported on demand, such
// as each command, gets a chunk of its own. The package ships this bundle instead of the compiled modules.
// Usage: node scripts/bundle-commands.mjs

import { readdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { basename, join } from 'node:path'
import { build } from 'rolldown'

const ROOT = join(import.meta.dirname, '..')
/** The programs, by the names under which the code looks for them. */
const PROGRAMS = {
  'bundle-entry': 'cli/bundle-entry.ts',
  'dev-page': 'cli/dev/page.ts',
  'host-process': 'workbench/compare/hosts/host-process.ts',
  'load-process': 'workbench/compare/load/load-process.ts',
  'module-main': 'workbench/learn/grade/module-main.ts',
  preload: 'workbench/compare/preload.ts',
  'relay-process': 'workbench/compare/links/relay-process.ts',
  'sign-thread-main': 'server/node/process/signs/sign-thread-main.ts',
  'start-listener-main': 'server/node/process/start-listener-main.ts',
  'store-check-process': 'server/node/process/store-check-process.ts',
  'test-store-process': 'server/node/local/test-store-process.ts',
  worker: 'workbench/sim/soak/worker.ts',
  'writer-thread-main': 'storage/lmdb/writer-thread-main.ts',
}
const { dependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
/**
 * The packages that are loaded from node_modules, where a user's updates reach them. Only yargs is bundled all
 * the same, because short commands would start much more slowly (docs/internals/ARCHITECTURE.md).
 */
const INSTALLED = Object.keys(dependencies).filter((name) => name !== 'yargs')
/** The pages contain these packages. Users do not install them, so their licences are shipped with the bundle's. */
const PAGE_PACKAGES = ['preact', 'uplot'].map((name) => join(ROOT, 'node_modules', name))
/** The only file of its package that we use. The bundle gets a copy, so that users need not install it. */
const LUA = 'wasmoon-lua5.1/dist/liblua5.1.wasm'
const luaFile = createRequire(import.meta.url).resolve(LUA)

await build({
  cwd: ROOT,
  input: PROGRAMS,
  platform: 'node',
  external: (specifier) => INSTALLED.some((name) => specifier === name || specifier.startsWith(`${name}/`)),
  treeshake: { moduleSideEffects: 'no-external' },
  plugins: [
    {
      name: 'lua',
      renderChunk: (code) => code.replace(LUA, `./${basename(LUA)}`),
      generateBundle() {
        this.emitFile({ type: 'asset', fileName: basename(LUA), source: readFileSync(luaFile) })
      },
    },
    {
      name: 'licenses',
      generateBundle() {
        const source = licensesOf([...this.getModuleIds(), luaFile, ...PAGE_PACKAGES])
        this.emitFile({ type: 'asset', fileName: 'licenses.txt', source })
      },
    },
  ],
  experimental: { attachDebugInfo: 'none' },
  output: { dir: 'dist/bundle', cleanDir: true, chunkFileNames: '[name].js', comments: { jsdoc: false } },
})

/** Returns the licence texts of the npm packages that these paths belong to. */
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
