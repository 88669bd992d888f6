/** Packs the npm package `catenary-client`, installs it in an empty directory, and uses it there. */
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, unlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'

const ROOT = fileURLToPath(new URL('../../', import.meta.url))
const directory = mkdtempSync(join(tmpdir(), 'catenary-client-package-'))
afterAll(() => rmSync(directory, { recursive: true, force: true }))

const readManifest = (path: string) => JSON.parse(readFileSync(join(ROOT, path), 'utf8'))

/** Loads the package by `import` and by `require`, and prints what each gives. */
const LOADER_SOURCE = `
import { createRequire } from 'node:module'
import { connect, StoreError } from 'catenary-client'
import { coordinator, CoordinatorError } from 'catenary-client/coordinator'
import { acquireLock } from 'catenary-client/recipes'
// No server listens on port 1, so this gives a StoreError of the imported copy.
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

const modules = join(directory, 'node_modules')
const { dependencies = {}, version } = readManifest('client/package.json')
let packed: { filename: string; files: { path: string }[] }

/** Runs a command in the folder client/, and returns its output. */
const runInClient = (executable: string, ...args: string[]) =>
  execFileSync(executable, args, { cwd: join(ROOT, 'client'), encoding: 'utf8' })
/** Runs Node.js where the packed client is installed, and returns its output. */
const runNode = (...args: string[]) =>
  execFileSync(process.execPath, args, { cwd: directory, encoding: 'utf8' })

// Installs the packed client with its dependencies, but without its optional peers.
beforeAll(() => {
  packed = JSON.parse(runInClient('npm', 'pack', '--silent', '--json', '--pack-destination', directory))[0]
  mkdirSync(modules)
  runInClient('tar', 'xzf', join(directory, packed.filename), '-C', modules)
  symlinkSync(join(modules, 'package'), join(modules, 'catenary-client'))
  for (const name of Object.keys(dependencies))
    symlinkSync(join(ROOT, 'node_modules', name), join(modules, name))
})

/** Installs the optional peers, which only the OpenFeature provider needs, for the running test. */
function installOptionalPeers(): void {
  const link = join(modules, '@openfeature')
  symlinkSync(join(ROOT, 'node_modules/@openfeature'), link)
  onTestFinished(() => unlinkSync(link))
}

test('the client has the version of the server, and at most two dependencies', () => {
  expect(version).toBe(readManifest('package.json').version)
  expect(Object.keys(dependencies).length).toBeLessThanOrEqual(2)
})

test('the client loads by import and require, and `instanceof` accepts the errors of both copies', () => {
  const output = runNode('--preserve-symlinks', '--input-type=module', '-e', LOADER_SOURCE)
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
})

test.each(['require', 'import'])('%s loads the OpenFeature provider', (load) => {
  installOptionalPeers()
  const loading = `Promise.resolve(${load}('catenary-client/openfeature'))`
  const source = `${loading}.then((loaded) => console.log(loaded.CatenaryProvider.name))`
  expect(runNode('-e', source)).toBe('CatenaryProvider\n')
})

// The build leaves out unused declarations. The compiler fails if a public type needs one of them.
test('the type declarations of all entry points compile', () => {
  installOptionalPeers()
  const types = packed.files.flatMap(({ path }) =>
    path.endsWith('.d.mts') ? [join(modules, 'package', path)] : [],
  )
  expect(types).toHaveLength(4) // the store, the coordinator, the recipes and the provider
  const flags = '--ignoreConfig --noEmit --strict --module nodenext --lib esnext --types node'.split(' ')
  const { stdout, stderr } = spawnSync('npx', ['tsc', ...flags, ...types], {
    cwd: join(ROOT, 'client'),
    encoding: 'utf8',
  })
  // The declarations of OpenFeature's SDK 1.23 have this one error with those of Node.js 26, also without us.
  const errorOfSdk = /^\S*@openfeature\/server-sdk\/dist\/types\.d\.ts\S* error TS2344: .*\n( .*\n)*/m
  expect(stdout).toMatch(errorOfSdk)
  expect(stdout.replace(errorOfSdk, '') + stderr).toBe('')
})
