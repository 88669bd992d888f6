/** Flips single bits in the stores of real servers, which must repair them (docs/internals/damage.md). */
import { execFile } from 'node:child_process'
import fs from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { flipBitInStore } from '../../cli/demo/flip-bit.ts'
import type { LocalCluster } from '../../server/node/local/local-cluster.ts'
import {
  builtEntry,
  memberAt,
  type Position,
  STORY_TIMEOUT_MS,
  until,
  withCluster,
} from '../support/cluster.ts'
import { RedisWire } from '../support/redis-wire.ts'

/** Each key is named for the member at which its row is damaged. */
const VALUES = { head: '123456789', middle: 'balance=1000', tail: 'balance=2000' }
/**
 * The damaged byte of each row, counted from the start of its value. The byte before a value is the highest
 * byte of the row's expiry time, so a flip there would make the key look expired.
 */
const FLIP_OFFSETS = { head: -1, middle: 'balance='.length, tail: 'balance='.length }

/** Returns a text as a Redis reply has it: after its length. */
const bulkString = (text: string) => `$${text.length}\r\n${text}\r\n`

/** Waits until a server has counted this many repairs. No damage and no files set aside may remain. */
async function untilRepaired(cluster: LocalCluster, name: string, total: { repairs: number }): Promise<void> {
  await until(
    `${name} is repaired`,
    async () => (await cluster.serverStatus(name))?.damage?.repairs === total.repairs,
  )
  await cluster.untilWhole()
  expect((await cluster.serverStatus(name))?.damage).toMatchObject({ marks: [], aside: [] })
}

/** Damages the row of this position in the store of a running server. */
async function flipBit(cluster: LocalCluster, name: string, position: Position): Promise<void> {
  const store = join(cluster.dataDirectory(name), 'chains', 'c0')
  // A row that is in the file may still be read from memory for a moment.
  await until(`${name} has written its rows`, async () => {
    const [replica] = (await cluster.serverStatus(name))?.replicas ?? []
    return replica?.dirty === 0 && replica.storeBacklogBytes === 0
  })
  await until(`${name} has the value in its file`, () =>
    flipBitInStore(store, VALUES[position], FLIP_OFFSETS[position]),
  )
}

test(
  'a flipped bit is never served, used or saved, and its member stays in the chain',
  () =>
    // Without a table, each request reads the file.
    withCluster({ redis: 'proxy', env: { CATENARY_TABLE_MIB: '0' } }, async ({ cluster, connect }) => {
      const client = await connect()
      for (const [key, value] of Object.entries(VALUES)) await client.put(key, value)
      const repairsByServer = new Map<string, number>()
      const epoch = async () =>
        (await cluster.serverStatus(await memberAt(cluster, 'head')))?.replicas[0]?.epoch
      const firstEpoch = await epoch()
      // Flips a bit at the member in this position, accesses the corrupt row, and waits for its repair.
      const damageAndRepair = async (position: Position, accessRow: (name: string) => Promise<void>) => {
        const name = await memberAt(cluster, position)
        await flipBit(cluster, name, position)
        await accessRow(name)
        const repairs = (repairsByServer.get(name) ?? 0) + 1
        repairsByServer.set(name, repairs)
        await untilRepaired(cluster, name, { repairs })
      }

      // An increment at the head does not start from the damaged row.
      const incremented = Number(VALUES.head) + 1
      await damageAndRepair('head', async () => expect(await client.increment('head')).toBe(incremented))

      // A read at the middle member does not return the damaged value.
      await damageAndRepair('middle', async (name) => {
        const redis = await RedisWire.open(cluster.redisPort(name))
        expect(await redis.ask('GET', 'middle')).toBe(bulkString(VALUES.middle))
        redis.close()
      })

      // A backup, which asks the tail first, does not save the damaged value. No read returns it either.
      await damageAndRepair('tail', async () => {
        const file = join(cluster.options.directory, 'backup')
        const servers = cluster.clientServers.join(',')
        await promisify(execFile)(process.execPath, [builtEntry(), 'backup', file, '--servers', servers])
        expect(fs.readFileSync(file, 'latin1')).toContain(VALUES.tail)
        for (let read = 0; read < 30; read++) {
          await sleep(5) // after a pause, the client goes to the next replica
          expect((await client.get('tail'))?.text()).toBe(VALUES.tail)
        }
      })

      // No member has left the chain for its repair.
      expect(await epoch()).toBe(firstEpoch)

      // Each server now answers by itself, from a store that was repaired.
      const allValues = [`${incremented}`, VALUES.middle, VALUES.tail].map(bulkString).join('')
      for (const { name } of cluster.servers) {
        const redis = await RedisWire.open(cluster.redisPort(name))
        expect(await redis.ask('MGET', 'head', 'middle', 'tail')).toContain(allValues)
        redis.close()
      }
    }),
  STORY_TIMEOUT_MS,
)

test(
  'the only server answers from its table beside a flipped bit, and mends its file when a scrub finds it',
  () =>
    withCluster({ servers: 1, replication: 1 }, async ({ cluster, connect }) => {
      const client = await connect()
      await client.put('head', VALUES.head)
      await flipBit(cluster, 'n1', 'head')
      expect((await client.get('head'))?.text()).toBe(VALUES.head)
      const scrub = [builtEntry(), 'scrub', '--coordinator', cluster.coordinatorAddresses.join(',')]
      await expect(promisify(execFile)(process.execPath, scrub)).rejects.toMatchObject({ code: 1 })
      await untilRepaired(cluster, 'n1', { repairs: 1 })
      await cluster.process('n1').stop()
      cluster.process('n1').start()
      expect((await client.get('head'))?.text()).toBe(VALUES.head)
    }),
  STORY_TIMEOUT_MS,
)

test(
  'a member whose store cannot be opened starts, and is rebuilt',
  () =>
    withCluster({}, async ({ cluster, connect }) => {
      const client = await connect()
      await client.put('key', 'value')
      const name = await memberAt(cluster, 'middle')
      await cluster.process(name).stop()
      // This field is in the store's metadata, which is read when the store is opened.
      const store = join(cluster.dataDirectory(name), 'chains', 'c0')
      const offsetOfFirstLetter = 1
      expect(flipBitInStore(store, '"memberEpoch":', offsetOfFirstLetter), 'the field was found').toBe(true)
      cluster.process(name).start()
      await untilRepaired(cluster, name, { repairs: 1 })
      expect((await client.get('key'))?.text()).toBe('value')
    }),
  STORY_TIMEOUT_MS,
)
