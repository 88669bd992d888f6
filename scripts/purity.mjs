// Finds what pure code must not use, for check-layers.mjs. The first constants are the hints that it prints.

const CLOCK = 'time reaches a core only inside events'
const TIMER = 'a core is woken by ticks'
const ASYNC = 'a core is one synchronous step; it puts effects into its outbox'
const PROCESS = 'a core knows nothing of the process that runs it'
const RANDOM = 'a core draws from the Rng that it was given'

/**
 * Properties of the Node.js global `process`. If code reads one of them from a variable named `process`, it
 * means that global, and not a simulated process of the same name.
 */
const NODE_PROCESS_PROPERTIES = new Set(
  'argv cpuUsage cwd emit env execPath exit exitCode hrtime kill memoryUsage nextTick off on once pid platform ppid stderr stdin stdout uptime version versions'.split(
    ' ',
  ),
)

/**
 * Identifiers that a core (a pure state machine, without clock or I/O) may not use. Each has a hint about
 * what to do instead.
 */
const IMPURE = new Map([
  ['Date', CLOCK],
  ['performance', CLOCK],
  ['setTimeout', TIMER],
  ['setInterval', TIMER],
  ['setImmediate', TIMER],
  ['clearTimeout', TIMER],
  ['clearInterval', TIMER],
  ['clearImmediate', TIMER],
  ['queueMicrotask', TIMER],
  ['Promise', ASYNC],
  ['process', PROCESS],
  ['globalThis', PROCESS],
  ['console', PROCESS],
  ['fetch', PROCESS],
  ['crypto', RANDOM],
  ['Buffer', 'Buffer is Node’s alone; use Uint8Array, DataView, TextEncoder'],
])

/**
 * Finds uses of the clock, random numbers, timers, promises or `process`. Properties (`stats.process`) and
 * keys (`{ process: 1 }`) with such a name do not count.
 * @param {import('./syntax.mjs').Syntax} syntax
 * @param {{ promises: boolean, processes: boolean }} allowed - `promises` allows `Promise`, `async` and
 * `await`. `processes` allows variables named `process`.
 * @returns {{ line: number, name: string, what: string }[]}
 */
export function findImpureUses({ visit, lineOf }, allowed) {
  const found = []
  const addUse = (node, name, why) => found.push({ line: lineOf(node), name, what: `${name} (${why})` })
  /**
   * The syntax nodes that are property names, such as `process` in `stats.process`. They are not globals, so
   * they are not reported.
   */
  const propertyNames = new Set()
  const onKey = ({ key, computed }) => computed || propertyNames.add(key)
  const onFunction = (node) => node.async && !allowed.promises && addUse(node, 'async', ASYNC)
  visit({
    Property: onKey,
    PropertyDefinition: onKey,
    MethodDefinition: onKey,
    TSPropertySignature: onKey,
    TSMethodSignature: onKey,
    FunctionDeclaration: onFunction,
    FunctionExpression: onFunction,
    ArrowFunctionExpression: onFunction,
    AwaitExpression: (node) => allowed.promises || addUse(node, 'await', ASYNC),
    ForOfStatement: (node) => node.await && !allowed.promises && addUse(node, 'await', ASYNC),
    MemberExpression({ object, property, computed }) {
      const name = computed ? property.value : property.name
      if (object.name === 'Math' && name === 'random') addUse(object, 'Math.random', RANDOM)
      if (!computed) propertyNames.add(property)
      if (allowed.processes && object.name === 'process' && (computed || NODE_PROCESS_PROPERTIES.has(name)))
        addUse(object, 'process', PROCESS)
    },
    Identifier(node) {
      const why = IMPURE.get(node.name)
      if (why === undefined || propertyNames.has(node)) return
      if (allowed.promises && node.name === 'Promise') return
      if (!allowed.processes || node.name !== 'process') addUse(node, node.name, why)
    },
  })
  return found
}
