import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'

const ROOT = join(import.meta.dirname, '..', '..')
const read = (path: string) => readFileSync(join(ROOT, path), 'utf8')
const DEPENDENCIES = Object.keys(JSON.parse(read('package.json')).dependencies)

test('ioredis is not installed with catenary, and no command needs it in order to start', () => {
  expect(DEPENDENCIES).not.toContain('ioredis')
  const sources = ['cli', 'coordinator', 'runtime', 'server', 'storage', 'workbench'].flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.ts'))
      .map((name) => join(folder, name)),
  )
  // An import of types and a dynamic `import()` load nothing at the start.
  const staticImportersOf = (name: string) => {
    const staticImport = new RegExp(`^import (?!type )[^']* from '${name}'`, 'm')
    return sources.filter((path) => staticImport.test(read(path)))
  }
  // The search does find a package that is imported.
  expect(staticImportersOf('valibot')).not.toEqual([])
  expect(staticImportersOf('ioredis')).toEqual([])
})

// yargs is copied into the bundle, because short commands would otherwise start much more slowly.
test('the bundle imports each dependency except yargs, so that users can update them', () => {
  const code = readdirSync(join(ROOT, 'dist/bundle'))
    .filter((name) => name.endsWith('.js'))
    .map((name) => read(`dist/bundle/${name}`))
    .join('\n')
  const isImported = (name: string) => new RegExp(`(from |import\\()"${name}["/]`).test(code)
  expect(DEPENDENCIES.filter((name) => !isImported(name))).toEqual(['yargs'])
})
