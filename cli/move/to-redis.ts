import type { Cluster, Redis } from 'ioredis'
import type { Client, ScanItem } from '../../client/index.ts'
import { note } from '../output.ts'
import { addition } from '../records/additions.ts'
import { Progress } from '../records/progress.ts'
import type { ImportRecord } from '../records/record.ts'
import { recordsOf } from '../records/store-records.ts'
import { connectRedis } from './connect-redis.ts'
import { eachOf } from './each-of.ts'

/** Keys that are written at a time. */
const OUTSTANDING = 64

/** Copies all keys with a prefix into a Redis, where they replace those of the same name. */
export async function exportToRedis(
  client: Client,
  { url, prefix }: { readonly url: string; readonly prefix: string },
): Promise<void> {
  const redis = await connectRedis(url)
  const progress = new Progress('exporting', null)
  const items = client.scan({ prefix })[Symbol.asyncIterator]()
  const copy = async (item: ScanItem) => {
    for await (const record of recordsOf(client, item)) await write(redis, record)
    progress.addRecords(1)
  }
  try {
    await eachOf(items, OUTSTANDING, copy)
  } finally {
    progress.stop()
    redis.disconnect()
  }
  note(`exported ${progress.summary}`)
}

async function write(redis: Redis | Cluster, record: ImportRecord): Promise<void> {
  const { key, expiresAt } = record
  const steps = redis.multi()
  if ('value' in record) steps.set(key, record.value)
  else {
    const [command, ...args] = addition(record)
    if (!record.more) steps.del(key)
    steps.call(command, [key, ...args])
  }
  if (expiresAt !== null) steps.pexpireat(key, Number(expiresAt))
  const replies = await steps.exec()
  for (const [error] of replies ?? []) if (error !== null) throw error
}
