/**
 * The program that `startStore` starts. It runs a store, and answers the test's calls over the IPC channel.
 * The channel closes when the test stops the store or ends, even by SIGKILL. This program then ends the
 * store's processes, and removes its directory.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { asError } from '../../../runtime/as-error.ts'
import { TestStoreInChildProcess } from './test-store.ts'
import type { TestStoreIpcReply, TestStoreIpcRequest } from './test-store-messages.ts'

const directory = mkdtempSync(join(tmpdir(), 'catenary-store-'))
const store = new TestStoreInChildProcess(directory)

async function end(): Promise<void> {
  await store.stop()
  rmSync(directory, { recursive: true, force: true, maxRetries: 3 })
  process.exit(0)
}

async function answer({ id, call, argument }: TestStoreIpcRequest): Promise<TestStoreIpcReply> {
  try {
    return { id, result: await store[call](argument as never) }
  } catch (error) {
    return { id, error: asError(error).message }
  }
}

for (const event of ['disconnect', 'SIGINT', 'SIGTERM', 'SIGHUP']) process.on(event, end)
process.on('message', async (request: TestStoreIpcRequest) => {
  // The empty callback ignores the error that occurs if the channel has closed meanwhile.
  process.send?.(await answer(request), () => {})
})
if (!process.connected) void end()
