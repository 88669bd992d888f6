import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, expect, test } from 'vitest'

const ROOT = fileURLToPath(new URL('../../', import.meta.url))
const directory = mkdtempSync(join(tmpdir(), 'catenary-client-package-'))
afterAll(() => rmSync(directory, { recursive: true, force: true }))

const manifest = (path: string) => JSON.parse(readFileSync(join(ROOT, path), 'utf8'))

const PROGRAM = `
import { createRequire } from 'node:module'
import { connect, StoreError } from 'catenary-client'
import { coordinator, CoordinatorError } from 'catenary-client/coordinator'
import { acquireLock } from 'catenary-client/recipes'
const error = await connect({ servers: ['127.0.0.1:1'], connectTimeoutMs: 200 }).catch((error) => error)
const require = createRequire(import.meta.url)
const required = require('catenary-client')
let requiredCoordinatorError
try {
  require('catenary-client/coordinator').coordinator({ servers: '' })
} catch (thrown) {
  requiredCoordinatorError = thrown
}
class Subclass extends StoreError {}
const classes = { StoreError, RequiredStoreError: required.StoreError, CoordinatorError, Subclass }
const classesOf = (value) => Object.keys(classes).filter((name) => value instanceof classes[name])

console.log(JSON.stringify({
  types: {
    coordinator: typeof coordinator,
    acquireLock: typeof acquireLock,
    requiredAcquireLock: typeof require('catenary-client/recipes').acquireLock,
  },
  hasTwoCopies: required.StoreError !== StoreError,
  instanceOf: {
    connectError: classesOf(error),
    requiredCoordinatorError: classesOf(requiredCoordinatorError),
    subclassError: classesOf(new Subclass('CLOSED', '')),
    null: classesOf(null),
  },
}))
`

test('the client is a package of its own that works without the rest, imported or required', () => {
  const run = (program: string, ...args: string[]) =>
    execFileSync(program, args, { cwd: join(ROOT, 'client'), encoding: 'utf8' })
  const [packed] = JSON.parse(run('npm', 'pack', '--silent', '--json', '--pack-destination', directory))
  const { dependencies = {}, version } = manifest('client/package.json')
  expect(Object.keys(dependencies).length).toBeLessThanOrEqual(2)
  expect(version).toBe(manifest('package.json').version)

  const modules = join(directory, 'node_modules')
  mkdirSync(modules)
  run('tar', 'xzf', join(directory, packed.filename), '-C', modules)
  symlinkSync(join(modules, 'package'), join(modules, 'catenary-client'))
  for (const name of Object.keys(dependencies))
    symlinkSync(join(ROOT, 'node_modules', name), join(modules, name))
  const output = execFileSync(
    process.execPath,
    ['--preserve-symlinks', '--input-type=module', '-e', PROGRAM],
    {
      cwd: directory,
      encoding: 'utf8',
    },
  )
  expect(JSON.parse(output)).toEqual({
    types: { coordinator: 'function', acquireLock: 'function', requiredAcquireLock: 'function' },
    hasTwoCopies: true,
    instanceOf: {
      connectError: ['StoreError', 'RequiredStoreError'],
      requiredCoordinatorError: ['CoordinatorError'],
      subclassError: ['StoreError', 'RequiredStoreError', 'Subclass'],
      null: [],
    },
  })

  // Only the provider needs the optional peers, which were missing so far.
  symlinkSync(join(ROOT, 'node_modules/@openfeature'), join(modules, '@openfeature'))
  for (const load of ['require', 'import']) {
    const program = `Promise.resolve(${load}('catenary-client/openfeature')).then((m) => console.log(m.CatenaryProvider.name))`
    const name = execFileSync(process.execPath, ['-e', program], { cwd: directory, encoding: 'utf8' })
    expect(name).toBe('CatenaryProvider\n')
  }

  // The build leaves out unused declarations. The compiler fails if one is missing that a public type needs.
  const types = packed.files.flatMap(({ path }: { path: string }) =>
    path.endsWith('.d.mts') ? [join(modules, 'package', path)] : [],
  )
  expect(types).toHaveLength(4)
  const flags = '--ignoreConfig --noEmit --strict --module nodenext --lib esnext --types node'.split(' ')
  run('npx', 'tsc', ...flags, ...types)
})
