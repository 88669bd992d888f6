/** Runs the Python example of TASKS.md with Debian's redis-py. test/client/readme.test.ts runs the others. */
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { startSoloServer } from '../support/solo-server.ts'

test('the Python example prints what its comment says', async () => {
  const solo = await startSoloServer()
  onTestFinished(() => solo.close())
  const code = /^```python\n(.*?)^```/ms.exec(readFileSync('docs/using/TASKS.md', 'utf8'))?.[1] ?? ''
  const program = code.replace('6379', `${solo.listener.port}`)
  const { stdout } = await promisify(execFile)('/usr/bin/python3', ['-c', program])
  expect(stdout).toBe(/# (.*\n)/.exec(code)?.[1])
})
