/** Checks the health and the data of the nodes that test/support/nodes.ts has started. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import { clientOf, command } from './nodes.ts'

/** Returns the output of `catenary health`, run through this node. */
export const healthAt = async (name: string) => (await command('health', [name])).output

export const untilHealthy = (through: string) => expect.poll(() => healthAt(through)).toContain('all is well')

/** Writes until the returned function is called, which checks through a node that every write is there. */
export async function startWriter(through: string): Promise<(reader: string) => Promise<void>> {
  const writer = await clientOf([through])
  const keys: string[] = []
  let isWriting = true
  const writing = (async () => {
    while (isWriting) {
      await writer.put(`k${keys.length}`, 'v')
      keys.push(`k${keys.length}`)
      await sleep(20)
    }
  })()
  return async (reader) => {
    isWriting = false
    await writing
    expect(keys.length, 'the writer has made progress').toBeGreaterThan(10)
    expect(await (await clientOf([reader])).getMany(keys)).not.toContain(null)
  }
}
