import { setTimeout as pause } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { importFrom } from '../../cli/move/from-source.ts'
import { foundValue, type Source } from '../../cli/move/source.ts'
import type { Client } from '../../client/index.ts'

test('a key that is gone is deleted after its earlier value is stored, however long that takes', async () => {
  const log: string[] = []
  const client = {
    chainOf: () => 'c0',
    put: async () => {
      await pause(20)
      log.push('stored')
    },
    delete: async () => log.push('deleted'),
  } as unknown as Client
  const key = Buffer.from('a')
  let reads = 0
  const source: Source = {
    size: async () => 1,
    // A scan may show a key twice.
    async *keys() {
      yield key
      yield key
    },
    read: async () =>
      reads++ === 0 ? foundValue({ key, value: Buffer.from('old'), expiresAt: null }) : { type: 'absent' },
    follow: async () => {},
    changed: new Set(),
    lost: null,
    close: async () => {},
  }
  await importFrom(client, source, { outstandingMax: 1, follow: false })
  expect(log).toEqual(['stored', 'deleted'])
})
