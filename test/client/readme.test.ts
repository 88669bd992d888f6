/** Runs the JavaScript examples of the client's page as one program. */
import { readFileSync } from 'node:fs'
import { format } from 'node:util'
import * as msgpackr from 'msgpackr'
import { expect, onTestFinished, test, vi } from 'vitest'
import { connect, StoreError } from '../../client/index.ts'
import { startSoloServer } from '../support/solo-server.ts'

test('the examples of client/README.md print what their comments say', async () => {
  const solo = await startSoloServer({ native: { cluster: 'catenary', onProtocolError: () => {} } })
  vi.stubEnv('CATENARY_URL', `catenary://127.0.0.1:${solo.server.address?.port}`)
  onTestFinished(async () => {
    vi.unstubAllEnvs()
    await solo.close()
  })
  const page = readFileSync('client/README.md', 'utf8')
  const code = Array.from(page.matchAll(/^```js\n(.*?)^```/gms), (block) => block[1]).join('')
  const printed: string[] = []
  const console = { log: (...values: unknown[]) => printed.push(format(...values)) }
  const imported = { connect, StoreError, msgpackr, console }
  const run = new Function(
    ...Object.keys(imported),
    `return (async () => {${code.replace(/^import .*/gm, '')}})()`,
  )
  await run(...Object.values(imported))
  expect(printed).toEqual(Array.from(code.matchAll(/console\.log.* \/\/ (.*)/g), (line) => line[1]))
  expect(printed).not.toEqual([])
})
