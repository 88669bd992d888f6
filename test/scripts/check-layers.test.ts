import { posix } from 'node:path'
import { describe, expect, test } from 'vitest'
import { runScriptHere, tree } from './tree.ts'

/**
 * Runs the script on these files, and returns its output without the summary line. It also checks the exit
 * status: every offence fails the script, unless it is only a notice.
 */
async function offencesOf(files: Readonly<Record<string, string>>): Promise<readonly string[]> {
  const { status, lines } = await runScriptHere('check-layers.mjs', '--root', tree(files))
  const offences = lines.filter((line) => !line.startsWith('layers: '))
  expect(offences).toHaveLength(lines.length - 1)
  expect(status).toBe(offences.some((line) => !line.includes(': notice: ')) ? 1 : 0)
  return offences
}

describe('import edges', () => {
  const forbidden = [
    ['protocol', 'chain'],
    ['chain', 'coordinator'],
    ['chain', 'client'],
    ['coordinator', 'chain'],
    ['client', 'coordinator'],
    ['client', 'runtime'],
    ['transport', 'client'],
    ['runtime', 'coordinator'],
    ['runtime', 'workbench/sim'],
    ['runtime', 'workbench/protocols'],
    ['runtime', 'cli'],
    ['runtime', 'storage'],
    ['storage', 'server/data'],
    ['server/data', 'workbench/protocols'],
    ['server/data', 'server/redis'],
    ['server/node', 'workbench/protocols'],
    ['server/node', 'workbench/sim'],
    ['workbench/sim', 'cli'],
    ['workbench/sim', 'workbench/compare'],
    ['workbench/compare', 'workbench/learn'],
    ['workbench/learn', 'cli'],
    ['cli', 'test'],
    ['workbench/sim', 'scripts'],
    ['workbench/sim', 'nowhere'],
  ] as const
  test.each(forbidden)('%s may not import %s', async (from, to) => {
    const path = posix.relative(from, `${to}/b.ts`)
    const files = { [`${from}/a.ts`]: `// line 1\nimport { b } from '${path}'\n` }
    const [offence, ...others] = await offencesOf(files)
    expect(others).toEqual([])
    expect(offence).toContain(`${from}/a.ts:2: imports '${path}', but ${from}/ may import only `)
  })

  test('the core of chain/ may import no extension, not even a type, but extensions may import the core and each other', async () => {
    const found = await offencesOf({
      'chain/step.ts':
        "import './store/a.ts'\nimport type { A } from './extensions/slots/a.ts'\nimport './extensions/b.ts'",
      'chain/store/a.ts': "import '../extensions/slots/a.ts'",
      'chain/extensions/slots/a.ts': "import '../../step.ts'\nimport '../expiry/a.ts'",
      'chain/extensions/expiry/a.ts': '',
      'chain/extensions/b.ts': "import '../step.ts'\nimport './slots/a.ts'",
    })
    const why = 'but the core of chain/ reaches extensions only through hooks.ts'
    expect(found).toEqual([
      `chain/step.ts:2: imports './extensions/slots/a.ts', ${why}`,
      `chain/step.ts:3: imports './extensions/b.ts', ${why}`,
      `chain/store/a.ts:1: imports '../extensions/slots/a.ts', ${why}`,
    ])
  })

  test('imports that follow the layers are allowed, and tests may import everything', async () => {
    // These return the text of a file that imports from the folders. It lies one or two folders deep.
    const from = (...folders: string[]) => folders.map((name) => `import '../${name}/a.ts'`).join('\n')
    const fromDeeper = (...folders: string[]) => from(...folders.map((name) => `../${name}`))
    const files = {
      'protocol/a.ts': "import './b.ts'",
      'chain/a.ts': from('protocol'),
      'coordinator/a.ts': from('protocol'),
      'transport/a.ts': from('protocol'),
      'client/a.ts': from('protocol', 'transport'),
      'runtime/a.ts': from('protocol', 'transport', 'client'),
      'storage/a.ts': from('protocol', 'chain', 'runtime'),
      'server/data/a.ts': fromDeeper('chain', 'runtime', 'storage'),
      'server/redis/a.ts': fromDeeper('protocol', 'runtime', 'server/data'),
      'server/node/a.ts': fromDeeper('server/data', 'server/redis'),
      'workbench/protocols/a.ts': fromDeeper('protocol', 'chain', 'coordinator', 'runtime'),
      'workbench/sim/a.ts': fromDeeper(
        'protocol',
        'chain',
        'coordinator',
        'client',
        'runtime',
        'workbench/protocols',
      ),
      'workbench/compare/a.ts': fromDeeper(
        'protocol',
        'chain',
        'coordinator',
        'client',
        'runtime',
        'workbench/sim',
      ),
      'workbench/learn/a.ts': fromDeeper(
        'protocol',
        'chain',
        'coordinator',
        'client',
        'runtime',
        'workbench/sim',
      ),
      'cli/a.ts': from(
        'protocol',
        'runtime',
        'workbench/protocols',
        'workbench/sim',
        'workbench/compare',
        'workbench/learn',
      ),
      'test/a.ts': from('protocol', 'runtime', 'cli', 'scripts'),
    }
    expect(await offencesOf(files)).toEqual([])
  })

  test.each([
    "import type { B } from '../workbench/sim/b.ts'",
    "import { type B, c as d } from '../workbench/sim/b.ts'",
    "import type B from '../workbench/sim/b.ts'",
    "import b, * as c from '../workbench/sim/b.ts'",
    "import '../workbench/sim/b.ts'",
    "import { from } from '../workbench/sim/b.ts'",
    "export * from '../workbench/sim/b.ts'",
    "export * as b from '../workbench/sim/b.ts'",
    "export { b } from '../workbench/sim/b.ts'",
    "export type { B } from '../workbench/sim/b.ts'",
    "const b = await import('../workbench/sim/b.ts')",
    "let b: import('../workbench/sim/b.ts').B",
    "const half = a / 2; import '../workbench/sim/b.ts' // half / 2",
  ])('the forbidden import is found in: %s', async (line) => {
    expect(await offencesOf({ 'runtime/a.ts': line })).toEqual([
      expect.stringContaining("runtime/a.ts:1: imports '../workbench/sim/b.ts', but"),
    ])
  })

  test.each([
    "// import '../workbench/sim/b.ts'",
    "/* import '../workbench/sim/b.ts' */",
    'const text = "import \'../workbench/sim/b.ts\'"',
    "const text = `import '../workbench/sim/b.ts' ${`import '../workbench/sim/c.ts'`}`",
    "export const from = 1\nexport type From = '../workbench/sim/b.ts'",
    'const own = import.meta.url',
  ])('no import is found in: %s', async (line) => {
    expect(await offencesOf({ 'runtime/a.ts': line })).toEqual([])
  })

  test('a folder of code that belongs to no layer is reported', async () => {
    expect(await offencesOf({ 'extras/a.ts': '' })).toEqual([
      expect.stringMatching(/^extras\/a\.ts:1: extras\/ is not a known layer/),
    ])
  })
})

describe('pure cores', () => {
  const cores = ['protocol', 'chain', 'coordinator/raft', 'client/core', 'workbench/sim/checker']
  /** Portable code runs both in real processes and in the simulator. This offence is in a file it imports. */
  const IMPURE_IMPORTED_FILE = expect.stringMatching(
    /^runtime\/a\.ts:1: .* inside code that portable code runs/,
  )
  const impureLines = [
    ['Date', 'const now = Date.now()'],
    ['Date', 'const now = cold ? 0 : new Date()'],
    ['Date', 'const now = cold ? Date : 0'],
    ['performance', 'const now = performance.now()'],
    ['Math.random', 'const rng = Math.random()'],
    ['Math.random', "const rng = Math['random']()"],
    ['crypto', 'crypto.getRandomValues(bytes)'],
    ['setTimeout', 'setTimeout(f, 1)'],
    ['setInterval', 'setInterval(f, 1)'],
    ['setImmediate', 'setImmediate(f)'],
    ['queueMicrotask', 'queueMicrotask(f)'],
    ['Promise', 'function f(): Promise<void> {}'],
    ['async', 'const f = async () => {}'],
    ['await', 'for await (const x of y) {}'],
    ['process', "const debug = process.env['DEBUG']"],
    ['process', 'const own = { ...process }'],
    ['globalThis', 'globalThis.x = 1'],
    ['console', 'console.log(1)'],
    ['Buffer', 'const b = Buffer.alloc(1)'],
    ['Buffer', 'const b = `${Buffer.alloc(1)}`'],
    ['Date', 'const ratio = text.replace(/[/"]/g, "") / 2 + Date.now()'],
  ] as const
  test.each(impureLines)('%s is caught in: %s', async (word, line) => {
    const found = await offencesOf({ 'chain/a.ts': `// one\n/* two\n three */ ${line}` })
    expect(found).toHaveLength(1)
    expect(found[0]).toMatch(new RegExp(`^chain/a\\.ts:3: ${word} \\(.+\\) inside a core \\(chain/\\)$`))
  })

  test.each(cores)('%s is a core', async (core) => {
    expect(await offencesOf({ [`${core}/a.ts`]: 'export const now = () => Date.now()' })).toEqual([
      expect.stringContaining(`inside a core (${core}/)`),
    ])
  })

  test('the kernel of the simulator is portable code, which may not read a clock either', async () => {
    expect(await offencesOf({ 'workbench/sim/kernel/a.ts': 'export const now = () => Date.now()' })).toEqual([
      expect.stringContaining('inside portable code (workbench/sim/kernel/)'),
    ])
  })

  test('portable code may use promises, but its imports may use no clock or Node.js API', async () => {
    // The parameter `process` is a simulated process, and not the global of Node.js.
    const text = "import '../../../runtime/a.ts'\nexport const f = async (process: P) => process.start()"
    expect(
      await offencesOf({
        'workbench/sim/server/a.ts': text,
        'runtime/a.ts': 'export const g = async () => 1',
      }),
    ).toEqual([])
    for (const line of ['setTimeout(f, 1)', 'process.env', 'Date.now()', "import 'node:fs'"])
      expect(await offencesOf({ 'workbench/sim/server/a.ts': text, 'runtime/a.ts': line }), line).toEqual([
        IMPURE_IMPORTED_FILE,
      ])
  })

  test('the simulated Redis listener may also use Buffer, unlike other portable code', async () => {
    const text = "import '../../../runtime/a.ts'"
    expect(await offencesOf({ 'workbench/sim/redis/a.ts': text, 'runtime/a.ts': 'Buffer.alloc(1)' })).toEqual(
      [],
    )
    expect(
      await offencesOf({ 'workbench/sim/server/a.ts': text, 'runtime/a.ts': 'Buffer.alloc(1)' }),
    ).toEqual([IMPURE_IMPORTED_FILE])
    for (const line of ['setImmediate(f)', 'performance.now()', "import 'node:crypto'"])
      expect(await offencesOf({ 'workbench/sim/redis/a.ts': text, 'runtime/a.ts': line }), line).toEqual([
        IMPURE_IMPORTED_FILE,
      ])
  })

  test.each(['transport', 'runtime', 'workbench/compare/load', 'cli', 'test/chain'])(
    '%s is not a core',
    async (folder) => {
      const text =
        "import { open } from 'node:fs/promises'\nimport pino from 'pino'\nexport const f = async () => Date.now()"
      expect(await offencesOf({ [`${folder}/a.ts`]: text })).toEqual([])
    },
  )

  test('forbidden names in comments, strings, members and keys are ignored', async () => {
    const text = [
      '// Date, Promise and setTimeout are not for us',
      "const words = ['Date', 'await', `process`]",
      'stats.process = queue.await + this.#process',
      'const row = { Date: 1, async: true }',
      'interface Row { readonly process: number; performance?: number }',
      'const pattern = /Date|await `/',
      'const largest = Math.max(1, 2)',
    ].join('\n')
    expect(await offencesOf({ 'chain/a.ts': text })).toEqual([])
  })

  test('a core may import packages, but no module of Node.js', async () => {
    const text = "import 'msgpackr'\nimport '@noble/hashes/legacy.js'\nimport 'node:fs'\nimport 'fs'"
    expect((await offencesOf({ 'chain/a.ts': text })).map((line) => line.split(' inside ')[0])).toEqual([
      "chain/a.ts:3: imports 'node:fs'",
      "chain/a.ts:4: imports 'fs'",
    ])
  })

  test('what a core imports must be pure, too, unless it imports types alone', async () => {
    const files = {
      'client/core/router.ts': "import { b } from '../b.ts'\nimport type { D } from '../d.ts'",
      'client/b.ts': "import { c } from './c.ts'",
      'client/c.ts': 'export const now = () => Date.now()',
      'client/d.ts': 'export type D = Promise<void>',
    }
    expect(await offencesOf(files)).toEqual([
      expect.stringMatching(
        /^client\/c\.ts:1: Date .* inside code that a core runs \(reached from client\/core\/router\.ts\)$/,
      ),
    ])
  })
})

describe('shape of files', () => {
  test('a file above 500 lines gets a notice, and comments and tests do not count', async () => {
    const lines = (count: number) => 'export {} // code\n'.repeat(count)
    const files = {
      'cli/a.ts': lines(501),
      'cli/b.ts': `// one\n/*\n * two\n */\n${lines(500)}`,
      'test/c.ts': lines(501),
    }
    expect(await offencesOf(files)).toEqual(['cli/a.ts:1: notice: a file of 501 lines'])
  })

  // The body of the function replaces the @.
  test.each(['function f() {@}', 'const f = () => {@}', 'class C { f() {@} }'])(
    '%s gets a notice above 70 lines, except in a test',
    async (form) => {
      /** Returns a function of `count` lines, plus a line of comment, which does not count. */
      const lines = (count: number) => form.replace('@', `\n// comment${'\n'.repeat(count - 1)}`)
      const files = { 'cli/a.ts': lines(71), 'cli/b.ts': lines(70), 'test/c.ts': lines(71) }
      expect(await offencesOf(files)).toEqual(['cli/a.ts:1: notice: a function of 71 lines'])
    },
  )

  test.each(['cli/versionStore.ts', 'cli/version_store.ts', 'cli/Version.ts', 'cli/someCommands/a.ts'])(
    '%s is not kebab-case',
    async (path) => {
      expect(await offencesOf({ [path]: '' })).toEqual([
        `${path}:1: names are kebab-case, such as version-store.ts`,
      ])
    },
  )

  test.each(['cli/utils.ts', 'test/chain/util.ts', 'workbench/learn/page/utils.mjs'])(
    '%s is reported as a name that does not describe the file',
    async (path) => {
      expect(await offencesOf({ [path]: '' })).toEqual([
        expect.stringMatching(/is named for the one concept/),
      ])
    },
  )

  test('built files, packages and documents are not checked', async () => {
    const text = "import '../workbench/sim/b.ts'"
    const files = {
      'dist/runtime/A.ts': text,
      'node_modules/x/utils.ts': text,
      'docs/guide/Example.ts': text,
      'vitest.config.ts': text,
    }
    expect(await offencesOf(files)).toEqual([])
  })
})
