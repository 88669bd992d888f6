/** Grows clusters under load: ours by replicas and by chains, and Redis Cluster by masters. */
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../client/index.ts'
import { asKey, type ChainId } from '../../protocol/ids.ts'
import { rangesHave, SLOT_COUNT, slotOf } from '../../protocol/slots.ts'
import { type LocalCluster, startLocalCluster } from '../../sim/local-cluster/local-cluster.ts'
import { LocalOperator } from '../../sim/local-cluster/local-operator.ts'
import { builtFile } from '../systems/own-program.ts'
import { during, fill, keyAt, type Period, type Store } from './closed-loop.ts'
import { COPIES, openIoredis, SHARDS, startRedisShards, waitingWriters } from './redis-shards.ts'

export interface Ground {
  /** An empty directory. */
  readonly directory: string
  readonly keys: number
  /** How long the clients are measured while nothing changes. */
  readonly calmMs: number
}

export interface Growth {
  readonly before: Period
  readonly meanwhile: Period
  readonly after: Period
}

export interface Resharding extends Growth {
  readonly keysMoved: number
}

export interface ChainGrowth {
  readonly cold: Resharding
  readonly shrinking: Period
  readonly warm: Resharding
  /** Single moves of `SLOTS_OF_A_MOVE` slots afterwards. Only the keys of these slots count. */
  readonly moves: readonly Period[]
}

const REPLICAS_MAX = 5
const MOVES = 7
export const SLOTS_OF_A_MOVE = 512

const calm = (store: Store, { keys, calmMs }: Ground) => during(store, keys, () => sleep(calmMs))

/** Returns one result for each replica that joins. */
export const addReplicas = (ground: Ground): Promise<Growth[]> =>
  withCatenary(ground, { servers: REPLICAS_MAX, replication: 1 }, async (cluster, operator) => {
    const joins: Growth[] = []
    for (let members = 2; members <= REPLICAS_MAX; members++) {
      // A new client uses the last joiner at once. An old one would learn of it within ten seconds.
      const join = async () => {
        await operator.scaleReplicas(members)
        await operator.untilMembers('c0', members)
      }
      joins.push(await withNative(cluster, (store) => grow(store, ground, join)))
    }
    return joins
  })

/**
 * Grows from one chain to four, shrinks again, and grows once more. The first time, a server that was a spare
 * runs code that Node.js has not compiled yet.
 */
export const addChains = (ground: Ground, client: 'native' | 'ioredis'): Promise<ChainGrowth> =>
  withCatenary(ground, { servers: SHARDS, replication: COPIES }, (cluster, operator) => {
    let chains: readonly ChainId[] = []
    const scale = (count: number) => async () => {
      chains = await operator.scaleChains(count)
      await operator.untilSlotsRest()
    }
    const measure = async (store: Store) => {
      const keysMoved = keysIn(ground, (slot) => slot >= SLOT_COUNT / SHARDS)
      const cold = { ...(await grow(store, ground, scale(SHARDS))), keysMoved }
      const shrinking = await during(store, ground.keys, scale(1))
      await operator.untilChains(1)
      const warm = { ...(await grow(store, ground, scale(SHARDS))), keysMoved }
      const [, to] = chains
      const moves =
        client === 'native' && to !== undefined ? await moveSingly(store, ground, operator, to) : []
      return { cold, shrinking, warm, moves }
    }
    return client === 'native' ? withNative(cluster, measure) : withIoredis(cluster.redisPort('n1'), measure)
  })

async function moveSingly(store: Store, ground: Ground, operator: LocalOperator, to: ChainId) {
  const moves: Period[] = []
  for (let first = 0; moves.length < MOVES; first += SLOTS_OF_A_MOVE) {
    const slots = [[first, first + SLOTS_OF_A_MOVE - 1]] as const
    const move = () => operator.moveSlots({ to, slots }).then(() => operator.untilSlotsRest())
    moves.push(await during(store, ground.keys, move, (key) => rangesHave(slots, slotOf(asKey(key)))))
  }
  return moves
}

/** @param durability - `durable`: a write waits for the master's disk and for both replicas. */
export async function reshardRedis(ground: Ground, durability: 'durable' | 'relaxed'): Promise<Resharding> {
  const redis = await startRedisShards(ground.directory, durability)
  const writers = durability === 'durable' ? waitingWriters(redis.port) : null
  try {
    return await withIoredis(redis.port, async (plain) => {
      await fill(plain, ground.keys)
      const store = { get: plain.get, put: writers?.put ?? plain.put }
      const keysMoved = keysIn(ground, (slot) => slot < SLOT_COUNT - SLOT_COUNT / SHARDS)
      return { ...(await grow(store, ground, redis.reshard)), keysMoved }
    })
  } finally {
    writers?.close()
    await redis.stop()
  }
}

async function grow(store: Store, ground: Ground, fault: () => Promise<void>): Promise<Growth> {
  await calm(store, ground) // warms up
  const before = await calm(store, ground)
  const meanwhile = await during(store, ground.keys, fault)
  return { before, meanwhile, after: await calm(store, ground) }
}

const keysIn = ({ keys }: Ground, has: (slot: number) => boolean): number =>
  Array.from({ length: keys }, (_, i) => slotOf(asKey(keyAt(i)))).filter(has).length

async function withCatenary<Result>(
  { directory, keys }: Ground,
  shape: { readonly servers: number; readonly replication: number },
  work: (cluster: LocalCluster, operator: LocalOperator) => Promise<Result>,
): Promise<Result> {
  const entry = builtFile('cli/main.js')
  const cluster = await startLocalCluster({
    directory,
    entry,
    ...shape,
    redis: 'cluster',
  })
  const operator = new LocalOperator(cluster)
  try {
    await withNative(cluster, (store) => fill(store, keys))
    return await work(cluster, operator)
  } finally {
    await operator.close()
    await cluster.kill()
  }
}

async function withNative<Result>(
  cluster: LocalCluster,
  work: (store: Store) => Promise<Result>,
): Promise<Result> {
  const client = await connect({ servers: cluster.clientServers })
  return work(client).finally(() => client.close())
}

async function withIoredis<Result>(port: number, work: (store: Store) => Promise<Result>): Promise<Result> {
  const redis = await openIoredis(port)
  return work({ get: (key) => redis.get(key), put: (key, value) => redis.set(key, value) }).finally(() =>
    redis.disconnect(),
  )
}
