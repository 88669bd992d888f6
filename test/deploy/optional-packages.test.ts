import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'

const ROOT = join(import.meta.dirname, '..', '..')

test('ioredis is not installed with the program, and no command needs it in order to start', () => {
  const { dependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
  expect(dependencies).not.toHaveProperty('ioredis')
  const sources = ['cli', 'coordinator', 'runtime', 'server', 'storage', 'workbench'].flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.ts'))
      .map((name) => join(folder, name)),
  )
  const importsIt = (path: string) =>
    /^import (?!type ).* from 'ioredis'/m.test(readFileSync(join(ROOT, path), 'utf8'))
  expect(sources.filter(importsIt)).toEqual([])
})

test('the bundle imports each dependency but yargs, so that updates reach them', () => {
  const { dependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
  const bundle = join(ROOT, 'dist', 'bundle')
  const code = readdirSync(bundle)
    .filter((name) => name.endsWith('.js'))
    .map((name) => readFileSync(join(bundle, name), 'utf8'))
    .join('\n')
  const isImported = (name: string) => new RegExp(`(from |import\\()"${name}["/]`).test(code)
  expect(Object.keys(dependencies).filter((name) => !isImported(name))).toEqual(['yargs'])
})
