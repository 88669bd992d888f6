/**
 * Tests the abort of ZooKeeper recipes, such as locks. An aborted recipe must leave no ephemeral znode
 * behind, and must reject without waiting for a coordinator.
 */
import { afterAll, beforeAll, expect, test } from 'vitest'
import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import { createNodePlatform } from '../../../client/coordinator/node-platform.ts'
import { openCoordinatorClient } from '../../../client/coordinator/session-client.ts'
import {
  acquireLock,
  acquireReadLock,
  acquireSimpleLock,
  acquireWriteLock,
  becomeLeader,
  enterBarrier,
  joinGroup,
  meet,
  readWithReady,
} from '../../../client/recipes/index.ts'
import { eventually } from '../../coordinator/process/ensemble.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { World } from './world.ts'

useCountedTime()

let world: World
beforeAll(async () => {
  world = await World.start()
})
afterAll(() => world.stop())

type Recipe = (client: CoordinatorClient, signal: AbortSignal) => Promise<unknown>

/**
 * Recipes that create an ephemeral znode. If one succeeds before it is aborted, it releases the znode, and
 * resolves with undefined. The barrier never succeeds, because it waits for a second participant.
 */
const CREATING_RECIPES: Readonly<Record<string, Recipe>> = {
  acquireSimpleLock: (client, signal) =>
    acquireSimpleLock(client, '/abort/simple', { signal }).then((lock) => lock.release()),
  acquireLock: (client, signal) =>
    acquireLock(client, '/abort/lock', { signal }).then((lock) => lock.release()),
  acquireReadLock: (client, signal) =>
    acquireReadLock(client, '/abort/shared', { signal }).then((lock) => lock.release()),
  acquireWriteLock: (client, signal) =>
    acquireWriteLock(client, '/abort/shared', { signal }).then((lock) => lock.release()),
  becomeLeader: (client, signal) =>
    becomeLeader(client, '/abort/election', { signal }).then((leadership) => leadership.release()),
  joinGroup: (client, signal) =>
    joinGroup(client, '/abort/group', { signal }).then((membership) => membership.release()),
  enterBarrier: (client, signal) => enterBarrier(client, '/abort/barrier', 2, { signal }),
}
const ALL_RECIPES: Readonly<Record<string, Recipe>> = {
  ...CREATING_RECIPES,
  meet: (client, signal) => meet(client, '/abort/rendezvous', { signal }),
  readWithReady: (client, signal) => readWithReady(client, '/abort/configuration', { signal }),
}

const ABORT_MESSAGE = 'aborted by the test'
/** Each recipe is aborted at its first reply, then at its second, and so on up to this one. */
const REPLIES_MAX = 14

/** A client whose connection the test can break. */
type FaultyClient = ReturnType<World['faultyClient']>

/**
 * Runs a recipe, and aborts it when reply `replyNumber` (from 1) arrives. The recipe must succeed, or fail
 * with the reason of the abort. Returns whether it has failed.
 */
async function abortAtReply(
  faulty: FaultyClient,
  recipe: Recipe,
  { replyNumber, isReplyLost }: { replyNumber: number; isReplyLost: boolean },
): Promise<boolean> {
  const controller = new AbortController()
  const abort = () => controller.abort(new Error(ABORT_MESSAGE))
  faulty.atReply(replyNumber, () => {
    if (isReplyLost) faulty.loseNextReply()
    abort()
  })
  // A recipe that waits for another client gets no more replies, so a timer aborts it.
  const abortTimer = setTimeout(abort, 200)
  const outcome = await recipe(faulty.client, controller.signal).catch((error: unknown) => error)
  clearTimeout(abortTimer)
  if (outcome === undefined) return false
  expect(outcome).toMatchObject({ message: ABORT_MESSAGE })
  return true
}

test.each(Object.entries(CREATING_RECIPES))(
  '%s leaves no ephemeral znode whenever it is aborted, even if a reply is lost',
  async (_, recipe) => {
    const faulty = world.faultyClient()
    const { client } = faulty
    await client.ensurePath('/abort')

    let abortedCount = 0
    for (let replyNumber = 1; replyNumber <= REPLIES_MAX; replyNumber++)
      for (const isReplyLost of [false, true]) {
        if (await abortAtReply(faulty, recipe, { replyNumber, isReplyLost })) abortedCount++
      }
    expect(abortedCount).toBeGreaterThan(0)

    // The session stays open, so the recipe itself must delete its znodes.
    await eventually('no ephemeral znode is left', async () => {
      const left = await client.getEphemerals().catch(() => null) // the connection may break once more
      return left?.length === 0
    })
  },
)

test.each(Object.entries(ALL_RECIPES))(
  '%s rejects at an abort, although no coordinator answers',
  async (_, recipe) => {
    // The client's socket never connects, and never closes.
    const client = openCoordinatorClient(
      { servers: '127.0.0.1:1', sessionTimeoutMs: 3_600_000 },
      { ...createNodePlatform(null), dial: () => ({ write: () => {}, destroy: () => {} }) },
    )
    const controller = new AbortController()
    const running = recipe(client, controller.signal)
    setImmediate(() => controller.abort(new Error(ABORT_MESSAGE)))
    await expect(running).rejects.toThrow(ABORT_MESSAGE)
    void client.close()
  },
)
