import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { packageVersion } from '../../runtime/package-version.ts'
import { builtEntry } from '../support/cluster.ts'

test('the version of the program is that of the newest release in CHANGELOG', () => {
  const changelog = readFileSync(join(import.meta.dirname, '..', '..', 'CHANGELOG.md'), 'utf8')
  expect(/^## \[(\d+\.\d+\.\d+)\]/m.exec(changelog)?.[1]).toBe(packageVersion())
})

test('the program refuses a Node.js that is older than package.json allows', () => {
  const { engines } = JSON.parse(readFileSync(join(import.meta.dirname, '..', '..', 'package.json'), 'utf8'))
  const oldest = Number(engines.node.replace('>=', ''))
  const runOn = (major: number) => {
    const pretend = `data:text/javascript,Object.defineProperty(process.versions,'node',{value:'${major}.0.0'})`
    return spawnSync(process.execPath, ['--import', pretend, builtEntry(), '--version'], { encoding: 'utf8' })
  }
  expect(runOn(oldest)).toMatchObject({ status: 0, stdout: `${packageVersion()}\n` })
  expect(runOn(oldest - 1)).toMatchObject({
    status: 4,
    stderr: expect.stringContaining(`Node.js ${oldest} or`),
  })
})
