/** These tests only pretend to run on Windows. */
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest'
import { defineCommand } from '../../cli/command.ts'
import { runCoordinatorCommand } from '../../cli/commands/coordinator/run.ts'
import { demoCommand } from '../../cli/commands/demo.ts'
import { devCommand } from '../../cli/commands/dev.ts'
import { initNodeCommand } from '../../cli/commands/node/init.ts'
import { moveNodeCommand } from '../../cli/commands/node/move.ts'
import { runNodeCommand } from '../../cli/commands/node/run.ts'
import { serverCommand } from '../../cli/commands/server.ts'
import { readSecretFile } from '../../runtime/security/secret.ts'
import { startStore } from '../../server/node/local/testing.ts'

const NO_ARGUMENTS = { _: [], $0: 'catenary' }
const REFUSAL = 'the store does not run on Windows. Run it in WSL'

const { platform } = process
beforeEach(() => void Object.defineProperty(process, 'platform', { value: 'win32' }))
afterEach(() => void Object.defineProperty(process, 'platform', { value: platform }))

test.each([
  ['demo', demoCommand],
  ['dev', devCommand],
  ['node', runNodeCommand],
  ['node init', initNodeCommand],
  ['node move', moveNodeCommand],
  ['server', serverCommand],
  ['coordinator', runCoordinatorCommand],
])('`catenary %s` refuses to run on Windows, and names WSL', async (_, command) => {
  await expect(command.handler(NO_ARGUMENTS)).rejects.toThrow(REFUSAL)
})

test('`startStore` refuses to run on Windows, and names WSL', async () => {
  await expect(startStore()).rejects.toThrow(REFUSAL)
})

test('a command that hosts no store runs on Windows, and can read its secret file', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'catenary-windows-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'secret')
  writeFileSync(file, '0123456789abcdef')
  chmodSync(file, 0o666) // the mode of every writable file on Windows
  const command = defineCommand({ command: 'read', describe: '', handler: () => void readSecretFile(file) })
  await expect(command.handler(NO_ARGUMENTS)).resolves.toBeUndefined()
})
