// Checks the structure that docs/internals/ARCHITECTURE.md describes: imports point one way, cores are pure,
// and each file is named for one concept. It also reports long files and functions.
// Usage: node scripts/check-layers.mjs [--root <folder>]

import { isBuiltin } from 'node:module'
import { posix } from 'node:path'
import { findImpureUses } from './purity.mjs'
import { filesBelow, readArguments, readSource, report } from './source-files.mjs'
import { importsOf, syntaxOf } from './syntax.mjs'

/** The folders of `coordinator/` that wrap its pure cores in a process. They form a separate layer. */
const COORDINATOR_PROCESS = ['coordinator/process', 'coordinator/manager-process', 'coordinator/zookeeper']

const CORE_LAYERS = ['protocol', 'chain', 'coordinator']
const SHARED_LAYERS = [...CORE_LAYERS, 'transport', 'client', 'runtime', 'storage']
const DEPLOYED_LAYERS = [
  ...SHARED_LAYERS,
  'coordinator/process',
  'server/http',
  'server/data',
  'server/redis',
]
const STORE_LAYERS = [...DEPLOYED_LAYERS, 'server/node']
const workbench = (...names) => names.map((name) => `workbench/${name}`)

/** Which layers a layer may import from, besides itself. */
const MAY_IMPORT = {
  protocol: [],
  chain: ['protocol'],
  coordinator: ['protocol'],
  transport: ['protocol'],
  client: ['protocol', 'transport'],
  runtime: ['protocol', 'transport', 'client'],
  storage: ['protocol', 'chain', 'transport', 'client', 'runtime'],
  'coordinator/process': ['protocol', 'coordinator', 'transport', 'client', 'runtime', 'storage'],
  'server/http': ['protocol', 'transport', 'client', 'runtime'],
  'server/data': [...SHARED_LAYERS, 'server/http'],
  'server/redis': ['protocol', 'chain', 'transport', 'client', 'runtime', 'server/data'],
  'server/node': DEPLOYED_LAYERS,
  'workbench/protocols': [
    ...CORE_LAYERS,
    'transport',
    'runtime',
    'storage',
    'coordinator/process',
    'server/data',
  ],
  'workbench/sim': [...STORE_LAYERS, ...workbench('protocols')],
  'workbench/compare': [...STORE_LAYERS, ...workbench('sim')],
  'workbench/learn': [...STORE_LAYERS, ...workbench('protocols', 'sim', 'compare')],
  'workbench/console': [...STORE_LAYERS, ...workbench('learn')],
  cli: [...STORE_LAYERS, ...workbench('protocols', 'sim', 'compare', 'learn', 'console')],
  scripts: [],
}

/**
 * Extra explanations that are printed for some forbidden imports. A key names the importing layer and then
 * the imported one.
 */
const WHY = {
  'runtime workbench/sim': 'what is deployed must not depend on what tests it',
  'server/data server/redis': 'server/node/ puts a server and its Redis listener together',
  'chain coordinator': 'the chains and the coordinators meet only in server/',
  'coordinator chain': 'the chains and the coordinators meet only in server/',
}

/** The rest of `chain/` is its core, which may call the extensions only through hooks. */
const CHAIN_EXTENSIONS = 'chain/extensions/'

/**
 * Folders of pure code: state machines without a clock, random numbers or I/O. Whatever they import at run
 * time must be pure, too.
 */
const CORES = [
  'protocol',
  'chain',
  'coordinator/raft',
  'coordinator/znodes',
  'coordinator/manager',
  'client/core',
  'workbench/protocols/abd/core',
  'workbench/protocols/hermes/core',
  'workbench/sim/checker',
]

/**
 * Folders of code that runs both in real processes and in the simulator. It may use promises. It may not use
 * clocks, random numbers, timers or Node.js modules directly, but gets them from an environment that
 * the simulator can replace. The same applies to everything that it imports.
 */
const PORTABLE = [
  'workbench/sim/client',
  'workbench/sim/control',
  'workbench/sim/coordinator',
  'workbench/sim/faults',
  'workbench/sim/kernel',
  'workbench/sim/observer',
  'workbench/sim/server',
  'workbench/sim/znode-client',
  'workbench/learn/page/board',
  'workbench/learn/page/chapters',
  'workbench/learn/page/drawing',
  'workbench/learn/page/essay',
  'workbench/learn/page/race',
  'workbench/learn/page/raft-board',
  'workbench/learn/page/slideshow',
  'workbench/learn/page/what-if',
  'workbench/learn/page/znode-slideshow',
  'test/explore/chain',
  'test/explore/move',
  'test/explore/raft',
  'server/data/chain-host',
  'workbench/protocols',
  'workbench/compare/description',
  'workbench/compare/formulas',
  'workbench/compare/simulate/testbed.ts',
  'workbench/compare/simulate/simulated-run.ts',
]

/**
 * Code that the simulator runs only under Node.js, never in a browser: whole simulations, and the Redis
 * listener with its scripts. It follows the rules of `PORTABLE`, but may also use `Buffer`. A browser has no
 * `Buffer`, so the teaching page must not import this code.
 */
const PORTABLE_IN_NODE = ['workbench/sim/simulate.ts', 'workbench/sim/redis']

/**
 * Exceptions to the rule that simulated code must not use Node.js APIs: each file, with the APIs that it may
 * use. None of these files uses a clock, a socket or random numbers of Node.js.
 */
const USES_NODE = {
  'server/redis/programs/sha1.ts': ['node:crypto'],
  'server/redis/lua/web-assembly.ts': ['node:fs', 'node:module', 'globalThis'],
  'workbench/sim/redis/drain-microtasks.ts': ['process'],
}

/**
 * Folders in which a variable may be named `process`, because there it can mean a simulated process and not
 * the global of Node.js.
 */
const WITH_SIMULATED_PROCESSES = ['workbench']

/**
 * The script prints a notice for a file or function with more lines than this, not counting comments. A
 * notice does not fail the check.
 */
const LINES_WITHOUT_NOTICE_MAX = { file: 500, function: 70 }
const KEBAB_FOLDER = /^[a-z0-9]+(-[a-z0-9]+)*$/
const KEBAB_FILE = /^[a-z0-9]+(-[a-z0-9]+)*(\.[a-z0-9]+(-[a-z0-9]+)*)*$/
const CODE = /\.(ts|mts|cts|tsx|js|mjs|cjs)$/

const { root } = readArguments()
/** @type {{ path: string, line: number, what: string }[]} */
const offences = []
const sources = readSources()

for (const source of sources.values()) {
  checkPath(source)
  if (source.folder !== 'test') noticeLengths(source)
  for (const edge of source.edges) checkEdge(source, edge)
}
const pure = sourcesReachedFrom(CORES)
for (const [source, reachedFrom] of pure) checkPurity(source, reachedFrom, CORES)
const portable = sourcesReachedFrom(PORTABLE)
for (const [source, reachedFrom] of portable)
  if (!pure.has(source)) checkPurity(source, reachedFrom, PORTABLE)
for (const [source, reachedFrom] of sourcesReachedFrom(PORTABLE_IN_NODE))
  if (!pure.has(source) && !portable.has(source)) checkPurity(source, reachedFrom, PORTABLE_IN_NODE)

report({ name: 'layers', checked: `${sources.size} files`, offences })

/**
 * Reads and parses every source file. It skips top-level files, such as vitest.config.ts, because they belong
 * to no layer. It also skips `docs`, which holds only examples.
 */
function readSources() {
  const paths = filesBelow({ root, matches: CODE }).filter(
    (path) => path.includes('/') && !path.startsWith('docs/'),
  )
  return new Map(
    paths.map((path) => {
      const text = readSource(root, path)
      const syntax = syntaxOf(path, text)
      const edges = importsOf(syntax).map((found) => ({ ...found, target: resolve(path, found.specifier) }))
      return [path, { path, folder: path.slice(0, path.indexOf('/')), text, syntax, edges }]
    }),
  )
}

/** Resolves a relative import to a path from the root. Returns `null` for a package. */
function resolve(from, specifier) {
  return specifier.startsWith('.') ? posix.join(posix.dirname(from), specifier) : null
}

/** Checks that a file belongs to a known layer, and that its path follows the naming rules. */
function checkPath({ path, folder }) {
  if (folder !== 'test' && !Object.hasOwn(MAY_IMPORT, layerOf(path))) {
    offend(
      path,
      1,
      `${layerOf(path)}/ is not a known layer; if it should be one, say in scripts/check-layers.mjs what it may import`,
    )
  }
  const segments = path.split('/')
  const name = segments.pop()
  if (!KEBAB_FILE.test(name) || !segments.every((segment) => KEBAB_FOLDER.test(segment))) {
    offend(path, 1, 'names are kebab-case, such as version-store.ts')
  }
  if (/^utils?\./.test(name))
    offend(path, 1, 'a file is named for the one concept that it holds; "utils" is not a concept')
}

function noticeLengths({ path, text, syntax: { visit, lineOf, comments } }) {
  const lines = text.trimEnd().split('\n')
  const commentLines = comments
    .filter(({ text, line }) => lines[line - 1].trimStart().startsWith(text.split('\n')[0]))
    .flatMap(({ text, line }) => text.split('\n').map((_, i) => line + i))
  const notice = (kind, first, last) => {
    const count = last - first + 1 - commentLines.filter((line) => line >= first && line <= last).length
    if (count > LINES_WITHOUT_NOTICE_MAX[kind])
      console.log(`${path}:${first}: notice: a ${kind} of ${count} lines`)
  }
  notice('file', 1, lines.length)
  const check = (node) => notice('function', lineOf(node), lineOf({ start: node.end - 1 }))
  visit({ FunctionDeclaration: check, FunctionExpression: check, ArrowFunctionExpression: check })
}

function checkEdge({ path, folder }, { specifier, target, line }) {
  if (folder === 'test' || target === null) return
  if (isChainCore(path) && layerOf(target) === 'chain' && !isChainCore(target))
    offend(
      path,
      line,
      `imports '${specifier}', but the core of chain/ reaches extensions only through hooks.ts`,
    )
  const [from, to] = [layerOf(path), layerOf(target)]
  const allowed = MAY_IMPORT[from] ?? []
  if (to === from || allowed.includes(to)) return
  const general = `${from}/ may import only ${['itself', ...allowed.map((name) => `${name}/`)].join(', ')}`
  const why = WHY[`${from} ${to}`]
  offend(path, line, `imports '${specifier}', but ${general}${why ? `: ${why}` : ''}`)
}

function isChainCore(path) {
  return layerOf(path) === 'chain' && !path.startsWith(CHAIN_EXTENSIONS)
}

function layerOf(path) {
  if (enclosingFolder(path, COORDINATOR_PROCESS) !== null) return 'coordinator/process'
  return enclosingFolder(path, Object.keys(MAY_IMPORT)) ?? path.split('/')[0]
}

/** Maps the files of these folders and all their run-time imports to the file in `folders` that led there. */
function sourcesReachedFrom(folders) {
  const reached = new Map()
  const queue = [...sources.values()]
    .filter(({ path }) => enclosingFolder(path, folders) !== null)
    .map((source) => [source, source.path])
  for (const [source, from] of queue) {
    if (reached.has(source)) continue
    reached.set(source, from)
    for (const edge of source.edges) {
      const target = edge.target === null || edge.typeOnly ? undefined : sources.get(edge.target)
      if (target !== undefined) queue.push([target, from])
    }
  }
  return reached
}

/** @param folders - the list whose rules apply: `CORES`, `PORTABLE` or `PORTABLE_IN_NODE`. */
function checkPurity(source, reachedFrom, folders) {
  const kind = folders === CORES ? 'a core' : 'portable code'
  const folder = enclosingFolder(source.path, folders)
  const where =
    folder === null ? `code that ${kind} runs (reached from ${reachedFrom})` : `${kind} (${folder}/)`
  const allowed = { promises: folders !== CORES, processes: WITH_SIMULATED_PROCESSES.includes(source.folder) }
  const allowedNodeApis = folders === PORTABLE_IN_NODE ? ['Buffer', ...(USES_NODE[source.path] ?? [])] : []
  for (const { line, name, what } of findImpureUses(source.syntax, allowed))
    if (!allowedNodeApis.includes(name)) offend(source.path, line, `${what} inside ${where}`)
  // Any pure package may be imported. Whether a package is pure is decided in review, when it is added.
  const why = 'a core has no files, sockets or clock; it tells its runtime what to do'
  for (const { specifier, line, typeOnly } of source.edges)
    if (isNodeModule(specifier) && !typeOnly && !allowedNodeApis.includes(specifier))
      offend(source.path, line, `imports '${specifier}' inside ${where}: ${why}`)
}

/** The prefix also catches the modules of a newer Node.js than the one that runs this script. */
function isNodeModule(specifier) {
  return specifier.startsWith('node:') || isBuiltin(specifier)
}

/** Returns the first of `folders` that is or contains the path, or null. */
function enclosingFolder(path, folders) {
  return folders.find((folder) => path === folder || path.startsWith(`${folder}/`)) ?? null
}

function offend(path, line, what) {
  offences.push({ path, line, what })
}
