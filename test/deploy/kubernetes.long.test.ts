/**
 * Compares deploy/kubernetes with the published schemas of Kubernetes. The package `kubernetes-types` has
 * them as types, so the compiler finds unknown fields as well as values of a wrong type.
 */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'

const MANIFESTS = join(import.meta.dirname, '../../deploy/kubernetes')
const COMPILER = join(import.meta.dirname, '../../node_modules/.bin/tsc')

const folder = mkdtempSync(join(tmpdir(), 'catenary-kubernetes-'))

interface Manifest {
  readonly apiVersion: string
  readonly kind: string
}

beforeAll(() => {
  writeFileSync(join(folder, 'package.json'), '{}')
  const packages = ['kubernetes-types@1.30.0', 'yaml@2']
  execFileSync('npm', ['install', '--no-audit', '--no-fund', ...packages], { cwd: folder, stdio: 'ignore' })
})

afterAll(() => rmSync(folder, { recursive: true, force: true }))

/** @returns the compiler's errors for a file of manifests, or an empty string if there are none. */
function problemsOf(text: string): string {
  const { parseAllDocuments } = createRequire(join(folder, 'package.json'))('yaml') as {
    parseAllDocuments(yaml: string): { toJS(): Manifest }[]
  }
  const constants = parseAllDocuments(text).map((document, i) => {
    const manifest = document.toJS()
    const [group = '', version] = manifest.apiVersion.split('/')
    const module = version === undefined ? `core/${group}` : `${group.split('.')[0]}/${version}`
    const type = `import('kubernetes-types/${module}').${manifest.kind}`
    return `export const manifest${i}: ${type} = ${JSON.stringify(manifest)}`
  })
  writeFileSync(join(folder, 'manifests.ts'), constants.join('\n'))
  const options = ['--noEmit', '--strict', '--skipLibCheck', '--module', 'nodenext', 'manifests.ts']
  try {
    return execFileSync(COMPILER, options, { cwd: folder, encoding: 'utf8' })
  } catch (error) {
    return (error as { readonly stdout: string }).stdout
  }
}

test.each(readdirSync(MANIFESTS))('%s has the form that Kubernetes expects', (file) => {
  const text = readFileSync(join(MANIFESTS, file), 'utf8')
  expect(problemsOf(text)).toBe('')
  expect(problemsOf(text.replace('replicas: ', 'replica: '))).toContain('\'"replica"\' does not exist')
})
